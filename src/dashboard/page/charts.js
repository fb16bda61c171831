// The last hour, a line for each node.

import { bytes, clock, colour, duration, h, micros, short, sum } from "./parts.js";
import { lately, state } from "./state.js";

const HOUR = 3600;
/** Samples further apart, in seconds, are not joined: the node was away. */
const GAP = 16;
const [WIDTH, HEIGHT] = [720, 100];

const total = (values) => sum(values, (value) => value);
const worst = (values) => Math.max(...values);
const mib = (size) => bytes(size * 2 ** 20);
/** In the order of a sample's columns after the time: title, format, the figure for all nodes. */
const CHARTS = [
  ["Commands / s", short, total],
  ["Errors / s", short, total],
  ["Latency p99", micros, worst],
  ["Disk sync p99", micros, worst],
  ["Memory", mib, total],
  ["On disk", mib, total],
];

/** Samples by node. What was seen of a node stays when it dies. */
const series = new Map();
let merged;
/** Where the pointer is on the time axis, from 0 to 1. */
let pointer = null;

function add(node, samples) {
  if (samples.length === 0) return;
  const [first, last] = [samples[0][0], samples.at(-1)[0]];
  const older = (series.get(node) ?? []).filter(([time]) => time < first && time > last - HOUR);
  series.set(node, older.concat(samples));
}

/** Takes in the hour that the nodes remember, once a connection, and their newest samples. */
export function remember() {
  const { value } = lately("series", Infinity);
  if (value && value !== merged) {
    for (const [node, samples] of Object.entries(value.nodes)) add(Number(node), samples);
    merged = value;
  }
  for (const { id, sample } of state.overview.nodes) if (sample) add(id, [sample]);
}

export function charts(nodes, count = CHARTS.length) {
  const lines = nodes.map(({ id }) => [id, series.get(id) ?? []]);
  const now = state.overview.time_ms / 1000;
  const oldest = Math.min(...lines.map(([, samples]) => samples[0]?.[0] ?? now));
  const span = Math.min(HOUR, Math.max(60, now - oldest));
  const one = (kind, place) => chart(kind, lines.map(column(place + 1)), now - span, span);
  return h("div.charts", CHARTS.slice(0, count).map(one));
}

const column = (place) => ([id, samples]) => ({
  id,
  points: samples.map((one) => [one[0], one[place]]).filter(([, value]) => value !== null),
});

function chart([title, format, together], lines, start, span) {
  const peak = worst(lines.map(({ points }) => worst(points.map(([, value]) => value))));
  const place = ([time, value]) =>
    [(time - start) / span * WIDTH, HEIGHT - 1 - value / (peak || 1) * (HEIGHT - 2)].map(Math.round);
  const at = start + span * (pointer ?? 1);
  const near = ({ points }) => points.findLast(([time]) => time <= at && at - time < GAP)?.[1] ?? [];
  const values = lines.flatMap(near);
  const drawing = {
    viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
    preserveAspectRatio: "none",
    "stroke-width": span > HOUR / 6 ? 1 : 1.75,
    role: "img",
    "aria-label": `${title} of each node, at most ${format(peak)}`,
    onpointermove: point,
    onpointerleave: point,
  };
  return h("section.card.chart",
    h("div.row", h("h2", title), h("span.value", format(values.length ? together(values) : null))),
    h("small", peak > 0 ? `node peak ${format(peak)}` : "none"),
    h("svg", drawing, lines.map((one) => line(one, place)),
      pointer !== null && h("path", { d: `M${pointer * WIDTH} 0V${HEIGHT}`, stroke: "gray" })),
    h("div.row", h("small", `${duration(span)} ago`),
      h("small", pointer === null ? "now" : clock(at * 1000))));
}

function line({ id, points }, place) {
  const runs = [];
  points.forEach((one, number) => {
    if (number === 0 || one[0] - points[number - 1][0] > GAP) runs.push([]);
    runs.at(-1).push(place(one));
  });
  const stroke = (run) => `M${run.join("L")}h0`;
  const area = (run) => `${stroke(run)}V${HEIGHT}H${run[0][0]}z`;
  return [
    h("path", { d: runs.map(area).join(""), fill: colour(id), opacity: 0.1 }),
    h("path", { d: runs.map(stroke).join(""), fill: "none", stroke: colour(id) }),
  ];
}

function point(event) {
  const { left, width } = event.currentTarget.getBoundingClientRect();
  pointer = event.type === "pointermove" ? (event.clientX - left) / width : null;
  state.draw();
}
