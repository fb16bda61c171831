// What is known of the cluster, and all that is said to the node.

import { h, note, patch } from "./parts.js";

/** A stream that is silent for longer is taken for broken. */
const SILENCE_MS = 10_000;
const AGAIN_MS = 1000;

/** `rights`, `ranges`, `groups` and `overview` are the last events of these names. */
export const state = { broken: false, draw: () => {} };

// Without the login that the page's own address may hold: `fetch` refuses such addresses.
const address = (path) => new URL(`api/v1/${path}`, location.origin + location.pathname);

export async function ask(path, wish) {
  const headers = { "Content-Type": "application/json" };
  const post = wish && { method: "POST", headers, body: JSON.stringify(wish) };
  const response = await fetch(address(path), post).catch(() => {
    throw new Error("The node did not answer.");
  });
  const answer = await response.json();
  if (!response.ok) throw new Error(answer.error);
  return answer;
}

const answers = new Map();

/** The last `{value, error}` of a path; asks again once it is older than `lifeMs`. */
export function lately(path, lifeMs) {
  if (!answers.has(path)) answers.set(path, { due: 0 });
  const entry = answers.get(path);
  if (performance.now() >= entry.due && !state.broken) {
    entry.due = Infinity;
    const settle = (news, pause) => {
      Object.assign(entry, news, { due: performance.now() + pause });
      state.draw();
    };
    ask(path).then(
      (value) => settle({ value, error: null }, lifeMs),
      (error) => settle({ error: error.message }, AGAIN_MS));
  }
  return entry;
}

let source, timer;

/** Follows the node's events while the page can be seen: a browser has six connections a host. */
export function listen() {
  source?.close();
  clearTimeout(timer);
  if (document.hidden) return;
  source = new EventSource(address("events"));
  source.onerror = broke;
  source.onopen = () => answers.clear();
  timer = setTimeout(broke, SILENCE_MS);
  for (const name of ["rights", "ranges", "groups", "overview"]) {
    source.addEventListener(name, (event) => (state[name] = JSON.parse(event.data)));
  }
  source.addEventListener("overview", () => {
    clearTimeout(timer);
    timer = setTimeout(broke, SILENCE_MS);
    state.broken = false;
    state.draw();
  });
}

function broke() {
  source.close();
  clearTimeout(timer);
  timer = setTimeout(listen, AGAIN_MS);
  state.broken = true;
  state.draw();
}

let proposals = 0;

/** Shows the plan of a change, and carries out that very plan if it is confirmed. */
export function propose(title, wish) {
  const dialog = document.querySelector("dialog");
  const own = ++proposals;
  const close = h("button", { onclick: () => dialog.close() }, "Close");
  const show = (content, next) => own === proposals &&
    patch(dialog, h("h2", { id: "wish" }, title), content, h("div.row", close, next));
  const fail = (error) => show(h("p.bad", { role: "alert" }, error.message));
  const carryOut = ({ planned_on }) => {
    show(note("Asking the config group… Should no answer come, the history tells."));
    const done = ({ text }) => show(h("pre", text), h("span.good", "Decided, and under way."));
    ask("change", { ...wish, planned_on }).then(done, fail);
  };
  const offer = (plan) => state.rights.read_only
    ? note(`Read-only: ${state.rights.read_only}.`)
    : h("button.primary", { onclick: () => carryOut(plan) }, "Carry out");
  show(note("Planning…"));
  dialog.showModal();
  ask("plan", wish).then((plan) => show(h("pre", plan.text), plan.changes && offer(plan)), fail);
}

export const action = (label, wish, title = label) =>
  h("button", { onclick: () => propose(title, wish) }, `${label}…`);
