// The frame around the pages: which one is shown, and whether it is still live.

import { buckets } from "./buckets.js";
import { remember } from "./charts.js";
import { group, history, node, topology } from "./details.js";
import { overview, verdict } from "./overview.js";
import { badge, clock, h, patch } from "./parts.js";
import { listen, state } from "./state.js";

const PAGES = new Map(Object.entries({ overview, topology, buckets, history, group, node }));
const find = (selector) => document.querySelector(selector);

state.draw = () => {
  const [, asked, ...numbers] = location.hash.split("/");
  const name = PAGES.has(asked) ? asked : "overview";
  const link = (title) => {
    const page = title.toLowerCase();
    return h("a", { href: `#/${page}`, "aria-current": page === name && "page" }, title);
  };
  patch(find("nav"), ["Overview", "Topology", "Buckets", "History"].map(link));
  patch(find("#stale"), state.broken && staleness());
  if (!state.overview) return;
  const { seen_by, time_ms } = state.overview;
  const [tone, headline] = state.broken ? ["bad", "No connection"] : verdict();
  document.title = `${headline} · eraft`;
  patch(find("#link"), name !== "overview" && tone !== "good" && badge(tone, headline),
    ` seen by node ${seen_by}, ${clock(time_ms)}`);
  remember();
  patch(find("main"), PAGES.get(name)(...numbers.map(Number)));
};

function staleness() {
  if (!state.overview) return "This node does not answer, or has too many viewers. Trying again…";
  const { seen_by, time_ms } = state.overview;
  return `No connection to node ${seen_by}: this is how it was at ${clock(time_ms)}. ` +
    "Every other node has this page too. Trying again…";
}

const style = document.documentElement.style;
style.colorScheme = localStorage.getItem("theme") ?? "";
find("#theme").onclick = () => {
  const usual = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  style.colorScheme = (style.colorScheme || usual) === "dark" ? "light" : "dark";
  localStorage.setItem("theme", style.colorScheme);
};

addEventListener("hashchange", () => {
  patch(find("main"));
  state.draw();
  find("main").focus({ preventScroll: true });
  scrollTo(0, 0);
});
document.addEventListener("visibilitychange", listen);
state.draw();
listen();
