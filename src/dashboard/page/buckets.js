// All buckets as a map, in reading order: who owns them, what they hold, what moves.

import { moves } from "./overview.js";
import { BUCKETS, bytes, card, colour, groupLink, groupName, h, note, table, whole } from "./parts.js";
import { action, ask, lately, propose, state } from "./state.js";

const SIDE = 128;
/** Between two counts: each is a read of every bucket, and wakes every group. */
export const countsMs = () => 15_000 + 600 * state.groups.length;
const [MOVING, DOWN] = ["#f7b94e", "#e5394f"];
const STEPS = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -SIDE, ArrowDown: SIDE };

const view = { mode: "Owner", bucket: 0, found: null };
/** All buckets, and what they were made from: they are painted again only when that changes. */
let described = { sources: [] };

function change(news) {
  Object.assign(view, news);
  state.draw();
}

function choose(bucket) {
  if (bucket >= 0 && bucket < BUCKETS) change({ bucket });
}

export function buckets() {
  const counts = lately("buckets", countsMs()).value?.keys;
  const sources = [counts, state.ranges, state.groups, view.mode];
  if (sources.some((one, place) => one !== described.sources[place])) {
    described = { sources, all: describe(counts ?? []) };
  }
  const { all } = described;
  const mode = (mode) =>
    h("button", { "aria-pressed": `${view.mode === mode}`, onclick: () => change({ mode }) }, mode);
  return [
    h("div.row", h("h1", "Buckets"), action("Rebalance", { action: "rebalance" })),
    h("div.split",
      card(`${whole(BUCKETS)} hash slots`, ["Owner", "Keys", "Bytes"].map(mode), map(all)),
      h("div.stack", chosen(all[view.bucket] ?? {}), moves(), mover())),
  ];
}

/** Bytes are not counted by bucket: they follow from the average key of the group. */
function describe(counts) {
  const groups = new Map(state.groups.map((group) => [group.id, group]));
  return state.ranges.flatMap(([first, last, owner, desired]) => {
    const group = groups.get(owner);
    const [down, to] = [group?.spare == null, desired === owner ? null : desired];
    return Array.from({ length: last - first + 1 }, (_, place) => {
      const keys = counts[first + place];
      return { owner, to, down, keys, size: keys && keys * group?.bytes / group?.keys };
    });
  });
}

function map(all) {
  const weight = (one) => (view.mode === "Bytes" ? one.size : one.keys) || 0;
  const most = Math.max(0, ...all.map(weight).filter(Number.isFinite));
  const canvas = {
    width: SIDE,
    height: SIDE,
    tabindex: 0,
    role: "application",
    "aria-label": "Map of the buckets; arrow keys choose one",
    paint: (element) => paint(element, all, (one) => Math.sqrt(weight(one) / (most || 1))),
    onclick: ({ offsetX, offsetY, target }) => choose(
      Math.floor(offsetY / target.clientHeight * SIDE) * SIDE +
      Math.floor(offsetX / target.clientWidth * SIDE)),
    onkeydown: (event) => {
      if (!(event.key in STEPS)) return;
      event.preventDefault();
      choose(view.bucket + STEPS[event.key]);
    },
  };
  const [left, top] = [view.bucket % SIDE, Math.floor(view.bucket / SIDE)].map((n) => n / SIDE * 100);
  const roomy = state.ranges.filter(([first, last, owner]) => owner && last - first > 7 * SIDE);
  const label = ([first, last, owner, desired]) =>
    h("b", { style: `top:${(first + last) / 2 / BUCKETS * 100}%` }, groupName(owner),
      desired && desired !== owner && ` → ${desired}`);
  const key = (fill, text) => h("small", h("i.dot", { style: `background:${fill}` }), text);
  const fullest = view.mode === "Bytes" ? `about ${bytes(most)}` : `${whole(most)} keys`;
  return [
    h("div.map", h("canvas", canvas), h("i", { style: `left:${left}%;top:${top}%` }), roomy.map(label)),
    h("div.row", key(MOVING, "to be moved"), key(DOWN, "not served"),
      h("small", `The stronger the colour, the fuller: up to ${fullest}.`)),
  ];
}

function paint(canvas, all, fullness) {
  if (canvas.painted === all) return;
  canvas.painted = all;
  const pen = canvas.getContext("2d");
  const [byOwner, least] = view.mode === "Owner" ? [true, 0.55] : [false, 0.06];
  let last;
  pen.clearRect(0, 0, SIDE, SIDE);
  all.forEach((one, bucket) => {
    const [x, y] = [bucket % SIDE, Math.floor(bucket / SIDE)];
    const mark = one.down && DOWN || one.to && (x + y) % 4 < 2 && MOVING;
    const fill = mark || colour(byOwner ? one.owner : 1);
    if (fill !== last) pen.fillStyle = last = fill;
    pen.globalAlpha = mark ? 1 : least + (1 - least) * fullness(one);
    pen.fillRect(x, y, 1, 1);
  });
}

function form(submit, label, ...fields) {
  const onsubmit = (event) => {
    event.preventDefault();
    submit(Object.fromEntries(new FormData(event.target)));
  };
  const field = ([text, more]) => h("label", text, h("input", { required: true, ...more }));
  return h("form", { onsubmit }, fields.map(field), h("button", label));
}

function chosen({ owner, to, keys, size }) {
  const locate = (query) => ask(`locate?${new URLSearchParams(query)}`).then(
    ({ key, bucket }) => change({ bucket, found: `${key} belongs to bucket ${bucket}.` }),
    (error) => change({ found: error.message }));
  const way = [owner ? groupLink(owner) : "nobody", to && [" → ", groupLink(to)]];
  return card(h("span", { "aria-live": "polite" }, `Bucket ${view.bucket}`), null,
    table(["Owner", "Keys", "Size, about"], [[way, whole(keys), bytes(size)]]),
    form(locate, "Find", ["The bucket of a key", { name: "key", placeholder: "user:42" }]),
    view.found && note(view.found));
}

function mover() {
  const plan = ({ buckets, group }) => propose(`Move buckets to group ${group}`,
    { action: "move", buckets: buckets.replaceAll(" ", ""), group: Number(group) });
  return card("Move buckets", null, form(plan, "Plan…",
    ["Buckets", { name: "buckets", placeholder: "0-99,512" }],
    ["To group", { name: "group", type: "number", min: 1 }]));
}
