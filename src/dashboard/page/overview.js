// The first screen: what is wrong, how bad it is, what may be touched.

import { charts } from "./charts.js";
import {
  BUCKETS, badge, bar, bytes, card, duration, figures, groupLink, groupName, h, list, micros,
  nodeLink, note, percent, plural, short, strength, sum, table, weakestFirst, whole,
} from "./parts.js";
import { action, state } from "./state.js";

/** As the alert rules have it. */
const CERTIFICATE_DAYS = 14;
const SYNC_SLOW_MICROS = 100_000;
const ROWS = 10;

export function overview() {
  const { nodes, problems, cluster } = state.overview;
  const [tone, headline, detail] = verdict();
  return [
    h(`section.card.verdict.${tone}`,
      h("div.stack", h("h1", { "aria-live": "polite" }, headline), h("p", detail), list(problems)),
      cluster && tiles(weakestFirst(state.groups))),
    totals(),
    card("Nodes", upgrade() || h("small", "stop one at a time"), nodeTable(nodes)),
    charts(nodes, 4),
    h("div.split", commands(), h("div.stack", moves(), errors())),
  ];
}

/** A tone, a headline and a sentence. */
export function verdict() {
  const { groups, overview: { cluster, config, nodes, problems, removed, untold } } = state;
  if (!cluster) return ["warn", "No cluster yet", "If it had one, start the other nodes. A new one: eraftctl init"];
  if (config === null) return ["warn", "Starting", "This node has no config table yet."];
  if (removed) {
    return ["bad", "This node belongs to the cluster no more", "Open the page of another one."];
  }
  if (untold.length) {
    return ["warn", "The picture is incomplete", "Nodes with an older program look dead here."];
  }
  const down = groups.filter((group) => group.spare === null);
  if (down.length) {
    const share = percent(sum(down, (group) => group.buckets) / BUCKETS);
    const keys = sum(down, (group) => (group.id > 0 ? group.keys : 0));
    const counted = keys > 0 ? ` (${plural(keys, "key")} or more)` : "";
    const frozen = down[0].id === 0 ? " The cluster cannot be changed." : "";
    const detail = `${share} of the key space${counted} cannot be read or written.${frozen}`;
    return ["bad", `${plural(down.length, "group")} without a leader`, detail];
  }
  const spare = Math.min(...groups.map((group) => group.spare));
  const weak = groups.filter((group) => group.spare === 0).length;
  const detail = weak
    ? `All keys are served, but one more failure can stop ${plural(weak, "group")}.`
    : `Every group has a leader and survives ${plural(spare, "more failure")}.`;
  const dead = nodes.filter((node) => !node.alive).length;
  if (dead) return ["warn", `${plural(dead, "node")} down`, detail];
  if (problems.length) return ["warn", `Serving, with ${plural(problems.length, "problem")}`, detail];
  if (daysLeft(nodes) < CERTIFICATE_DAYS) return ["warn", "A certificate needs renewal", detail];
  return weak ? ["warn", "Serving, without a spare", detail] : ["good", "All is well", detail];
}

function tiles(groups) {
  const size = groups.length <= 8 ? "few" : groups.length <= 100 ? "some" : "many";
  const counts = new Map();
  const all = groups.map((group) => {
    const [[tone, words], name] = [strength(group), groupName(group.id)];
    counts.set(words, [tone, (counts.get(words)?.[1] ?? 0) + 1]);
    const label = { few: [name, h("small", words)], some: group.id }[size];
    // The keyboard reaches many groups by the topology.
    const tabindex = size !== "few" && -1;
    return h(`a.${tone}`, { href: `#/group/${group.id}`, title: `${name}: ${words}`, tabindex }, label);
  });
  const legend = ([words, [tone, count]]) => badge(tone, `${plural(count, "group")}: ${words}`);
  return h("div.stack", h(`div.tiles.${size}`, all),
    size !== "few" && h("div.row", [...counts].map(legend)));
}

const daysLeft = (nodes) => Math.min(...nodes.flatMap((node) => Object.values(node.certificates ?? {})));

export function days(left) {
  if (!Number.isFinite(left)) return "–";
  if (left < 0) return h("span.bad", "ended");
  return h(left < CERTIFICATE_DAYS ? "span.warn" : "span", plural(Math.floor(left), "day"));
}

function totals() {
  const { groups, overview: { nodes, moves } } = state;
  const data = groups.filter((group) => group.id > 0);
  const of = (all, isWell) =>
    [h(all.every(isWell) ? "span" : "span.bad", whole(all.filter(isWell).length)),
      h("small", ` of ${whole(all.length)}`)];
  return figures([
    ["Nodes up", of(nodes, (node) => node.alive)],
    ["Groups serving", of(groups, (group) => group.spare !== null)],
    ["Keys", short(sum(data, (group) => group.keys))],
    ["Data", bytes(sum(data, (group) => group.bytes))],
    ["Buckets to move", whole(sum(moves?.pending ?? [], (one) => one.buckets))],
    ["Certificates last", days(daysLeft(nodes))],
  ]);
}

function upgrade() {
  const { feature_level: level, feature_level_newest: newest } = state.overview;
  return level && level < newest &&
    h("small", `Feature level ${level} of ${newest}: some figures wait for eraftctl upgrade`);
}

export function nodeTable(nodes) {
  const heads = ["Node", "State", "May stop", "Leads", "Disk", "Sync p99", "Lag", "Memory", "Version"];
  return table(heads, nodes.map(nodeRow), { folds: true });
}

function nodeRow(node) {
  const name = [nodeLink(node.id), " ", h("small", node.zone)];
  if (!node.alive) {
    const shown = state.overview.untold.includes(node.id) ? ["warn", "unknown"] : ["bad", "down"];
    return [name, badge(...shown, node.reason), ...Array(7).fill(null)];
  }
  const roles = state.groups.flatMap((group) => group.roles[node.id] ?? []);
  const held = roles.filter((role) => role !== "observer" && role !== "secretary");
  const trouble = node.disk_low && "disk full" || node.disk_slow && "disk slow" ||
    node.draining && held.length > 0 && "draining";
  const used = 1 - node.disk_free_bytes / node.disk_size_bytes;
  return [
    name,
    trouble ? badge("warn", trouble) : badge("good", `up ${duration(node.uptime_seconds)}`),
    node.obstacles.length ? badge("bad", "no", node.obstacles.join("\n")) : badge("good", "yes"),
    node.draining && held.length === 0
      ? h("small", roles.length ? `helps ${plural(roles.length, "group")}` : "no vote")
      : [held.filter((role) => role === "leader").length, h("small", ` of ${held.length}`)],
    [used >= 0 && bar(used, used > 0.9 ? "warn" : "info"), `${bytes(node.disk_free_bytes)} free`],
    h(node.sync_p99_micros > SYNC_SLOW_MICROS ? "span.warn" : "span", micros(node.sync_p99_micros)),
    whole(node.lag),
    bytes(node.memory_bytes),
    node.program,
  ];
}

function commands() {
  const all = state.overview.commands.toSorted((a, b) => b.errors - a.errors || b.calls - a.calls);
  const most = Math.max(...all.map((one) => one.per_second));
  const row = (one) => [
    one.name === "unknown" ? h("span.dim", "no such") : one.name.toUpperCase(),
    h(one.errors ? "span.bad" : "span.dim", whole(one.errors)),
    micros(one.p99_micros),
    micros(one.p50_micros),
    [bar(one.per_second / most), short(one.per_second)],
  ];
  const heads = ["Command", "Errors", "p99", "Median", "Per second"];
  return card("Commands", h("small", "last minute, all nodes"),
    all.length ? table(heads, all.map(row)) : note("No client has asked anything."));
}

function errors() {
  const all = Object.entries(state.overview.errors).sort((a, b) => b[1] - a[1]);
  const rows = all.slice(0, ROWS).map(([kind, count]) => [kind, whole(count)]);
  return card("Errors", h("small", "last minute"),
    rows.length ? table(["Kind", "Replies"], rows) : note("None."));
}

export function moves() {
  const { moves: begun = [], pending = [] } = state.overview.moves ?? {};
  if (begun.length + pending.length === 0) {
    return card("Moves", null, note("Every bucket is where it should be."));
  }
  const waiting = pending.filter((a) => !begun.some((b) => a.from === b.from && a.to === b.to));
  const all = [...begun, ...waiting];
  const toggle = pending.some((one) => one.paused)
    ? action("Resume", { action: "resume" }, "Resume all moves")
    : action("Pause", { action: "pause" }, "Pause all moves");
  return card("Moves", [toggle, action("Cancel", { action: "cancel" }, "Cancel all moves")],
    all.slice(0, ROWS).map(move), all.length > ROWS && note(`and ${all.length - ROWS} more`));
}

function move(one) {
  const left = one.milliseconds_left ? `, ${duration(one.milliseconds_left / 1000)} left` : "";
  const stall = one.stands_still ?? (one.paused && "paused");
  const words = one.phase ? `${one.phase}, ${bytes(one.bytes_per_second)}/s${left}` : "waiting";
  return h("div",
    h("p", groupLink(one.from), " → ", groupLink(one.to), `: ${plural(one.buckets, "bucket")}`),
    bar(one.bytes_total && one.bytes / one.bytes_total),
    stall ? h("span.warn", stall) : h("small", words));
}
