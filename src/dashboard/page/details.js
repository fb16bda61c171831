// The topology, the pages of one group and of one node, and the history.

import { charts } from "./charts.js";
import { days, nodeTable } from "./overview.js";
import {
  BUCKETS, badge, bar, bytes, card, figures, groupLink, groupName, h, list, nodeLink, note,
  percent, strength, table, weakestFirst, whole,
} from "./parts.js";
import { action, lately, state } from "./state.js";

const PAGE = 100;
const TONES = { leader: "info", missing: "bad", failed: "bad", "left-behind": "bad" };

function role(name) {
  if (!name || ["follower", "observer", "secretary"].includes(name)) return h("span.dim", name);
  return badge(TONES[name] ?? "warn", name);
}

/** Groups by nodes, the weakest first, a page at a time; `base` is the address of the pages. */
function matrix(groups, nodes, base, page = 0) {
  const most = Math.max(...groups.map((group) => group.keys));
  const row = (group) => [
    groupLink(group.id),
    badge(...strength(group)),
    ...nodes.map((node) => role(group.roles[node.id])),
    group.id > 0 && whole(group.buckets),
    group.id > 0 && [bar(group.keys / most), whole(group.keys)],
    group.id > 0 && bytes(group.bytes),
  ];
  const [first, end] = [page * PAGE, Math.min(groups.length, (page + 1) * PAGE)];
  const aside = [
    h("small", `${Math.min(first + 1, end)} to ${end} of ${whole(groups.length)}, the weakest first`),
    page > 0 && h("a", { href: `${base}/${page - 1}` }, "Previous"),
    end < groups.length && h("a", { href: `${base}/${page + 1}` }, "Next"),
  ];
  const heads = ["Group", "State", ...nodes.map(({ id }) => nodeLink(id)), "Buckets", "Keys", "Data"];
  return card("Groups", aside, table(heads, weakestFirst(groups).slice(first, end).map(row)));
}

export const topology = (page) =>
  [h("h1", "Topology"), matrix(state.groups, state.overview.nodes, "#/topology", page)];

export function group(id) {
  const row = state.groups.find((group) => group.id === id);
  if (!row) return h("h1", "There is no such group");
  const { value, error } = lately(`groups/${id}`, 400);
  const owned = state.ranges.filter(([, , owner]) => owner === id);
  const share = row.buckets > 0
    ? action("Give up all buckets", { action: "leave", group: id })
    : action("Take a share", { action: "join", group: id });
  return [
    h("div.row", h("h1", id === 0 ? "Config group" : `Group ${id}`), id > 0 && share),
    figures([
      ["State", h(`span.${strength(row)[0]}`, strength(row)[1])],
      ["Leader", row.leader ? nodeLink(row.leader) : "none"],
      ["Term", whole(value?.term)],
      ["Key space", percent(row.buckets / BUCKETS)],
      ["Keys", whole(row.keys)],
      ["Data", bytes(row.bytes)],
    ]),
    card("Replicas", error && h("span.bad", error), value && replicas(value, row.roles)),
    id > 0 && card("Buckets", h("a", { href: "#/buckets" }, "Map"),
      note(owned.map(([first, last]) => `${first}-${last}`).join(", ") || "None.")),
  ];
}

function replicas({ id, replicas }, roles) {
  const row = (node) => {
    const one = replicas.find((replica) => replica.node === node) ?? {};
    const wish = { action: "transfer", group: id, node };
    return [
      nodeLink(node),
      [
        role(roles[node]),
        "snapshot_percent" in one && ` snapshot ${one.snapshot_percent} %`,
        one.relayed_by && ` by node ${one.relayed_by}`,
      ],
      ...[one.term, one.last, one.commit, one.applied, one.lag, one.restarts].map(whole),
      one.role === "follower" && action("Lead", wish, `Let node ${node} lead ${groupName(id)}`),
    ];
  };
  const heads = ["Node", "Role", "Term", "Last entry", "Committed", "Applied", "Lag", "Restarts", ""];
  return table(heads, Object.keys(roles).map(Number).map(row), { folds: true });
}

export function node(id, page) {
  const one = state.overview.nodes.find((node) => node.id === id);
  if (!one) return h("h1", "There is no such node");
  const verb = one.draining ? "Stop draining" : "Drain";
  const wish = { action: "drain", node: id, undo: one.draining };
  const ports = { QUIC: one.quic, Redis: one.redis, Cluster: one.cluster_port, HTTP: one.http };
  const certificate = ([file, left]) => [h("p", file), days(left)];
  const stop = one.obstacles.length ? "It must not be stopped now" : "It may be stopped";
  return [
    h("div.row", h("h1", `Node ${id}`), action(verb, wish, `${verb} node ${id}`)),
    card(one.alive ? stop : "It does not answer", null,
      list(one.alive ? one.obstacles.concat(one.troubles ?? []) : [one.reason]), nodeTable([one])),
    charts([one]),
    h("div.split",
      matrix(state.groups.filter((group) => id in group.roles), [one], `#/node/${id}`, page),
      h("div.stack",
        card("Addresses", null, table(["Port", "Address"], Object.entries(ports))),
        one.certificates && card("Certificates", null,
          table(["File", "Left"], Object.entries(one.certificates).map(certificate))))),
  ];
}

export function history(until) {
  const { value, error } = lately(`history?count=${PAGE}${until ? `&until=${until}` : ""}`, 2000);
  const versions = value?.versions ?? [];
  const rows = versions.toReversed().map((one) => [one.version, one.time, one.by, h("p", one.what)]);
  const older = versions.length === PAGE && versions[0].version > 1 &&
    h("a", { href: `#/history/${versions[0].version - 1}` }, "Older");
  return [
    h("h1", "History"),
    card("Versions of the config table", older, error && h("p.bad", error),
      value ? table(["Version", "Time (UTC)", "By", "What"], rows, { folds: true })
        : note("Asking the config group…")),
  ];
}
