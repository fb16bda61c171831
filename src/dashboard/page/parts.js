// What pages are made of. A page is described anew on each event, and `patch` changes only what
// differs, so focus and what was typed stay. Texts only ever become text nodes.

export const BUCKETS = 16384;
const SVG = "http://www.w3.org/2000/svg";

/** Describes an element: `h("a.some.classes", {href}, children…)`; the attributes are optional. */
export function h(name, ...rest) {
  const [tag, ...classes] = name.split(".");
  const attributes = rest[0]?.constructor === Object && !rest[0].tag ? rest.shift() : {};
  return { tag, attributes: { class: classes.join(" ") || null, ...attributes }, children: rest };
}

/** Makes the children of `parent` as described; `null` and `false` stand for nothing. */
export function patch(parent, ...described) {
  let node = parent.firstChild;
  for (const one of described.flat(Infinity)) {
    const wanted = one?.tag ? one : String(one === false ? "" : one ?? "");
    if (!node || node.localName !== wanted.tag) {
      const made = create(wanted.tag);
      if (node) node.replaceWith(made);
      else parent.append(made);
      node = made;
    }
    if (wanted.tag) update(node, wanted);
    else if (node.data !== wanted) node.data = wanted;
    node = node.nextSibling;
  }
  while (node?.nextSibling) node.nextSibling.remove();
  node?.remove();
}

function create(tag) {
  if (!tag) return document.createTextNode("");
  const isDrawn = tag === "svg" || tag === "path";
  return isDrawn ? document.createElementNS(SVG, tag) : document.createElement(tag);
}

function update(element, { attributes, children }) {
  const before = element.described ?? {};
  for (const name in { ...before, ...attributes }) {
    const value = attributes[name];
    if (value === before[name] || name === "paint") continue;
    if (name.startsWith("on")) element[name] = value;
    else if (name === "style") element.style.cssText = value ?? "";
    else if (value == null || value === false) element.removeAttribute(name);
    else element.setAttribute(name, value);
  }
  element.described = attributes;
  attributes.paint?.(element);
  patch(element, children);
}

// Numbers.

const known = (format) => (value) => (Number.isFinite(value) ? format(value) : "–");
const three = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 }).format;
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
export const whole = known(new Intl.NumberFormat("en", { maximumFractionDigits: 0 }).format);
export const short = known((value) => (value > 0 && value < 0.1 ? "<0.1" : compact.format(value)));
export const percent = known((share) => `${three(share * 100)} %`);
export const micros = known((us) => {
  // The histograms tell nothing apart below this.
  if (us <= 100) return "<0.1 ms";
  return us < 1e6 ? `${three(us / 1e3)} ms` : `${three(us / 1e6)} s`;
});
export const bytes = known((size) => {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(size, 1)) / 10));
  return `${three(size / 1024 ** power)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
});
export const duration = known((seconds) => {
  const units = [[86400, "d"], [3600, "h"], [60, "min"]];
  const [size, unit] = units.find(([size]) => seconds >= 2 * size) ?? [1, "s"];
  return `${Math.floor(seconds / size)} ${unit}`;
});
export const clock = (millis) => new Date(millis).toLocaleTimeString("en-GB");
export const plural = (count, noun) => `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;
export const sum = (list, of) => list.reduce((all, one) => all + (of(one) ?? 0), 0);

// Pieces.

/** Neighbouring ids get hues far apart, none of them the red or amber of trouble. */
export const colour = (id) => `oklch(${id % 2 ? 0.68 : 0.74} 0.14 ${140 + ((id * 124) % 201)})`;
export const dot = (id) => h("i.dot", { style: `background:${colour(id)}` });
export const badge = (tone, text, title) => h(`span.badge.${tone}`, { title }, text);
export const note = (...text) => h("p.dim", text);
const quoted = (line) => line.split("`").map((part, place) => (place % 2 ? h("code", part) : part));
export const list = (lines) => lines.length > 0 && h("ul", lines.map((one) => h("li", quoted(one))));
export const groupName = (id) => (id === 0 ? "config" : `group ${id}`);
export const groupLink = (id) => h("a", { href: `#/group/${id}` }, groupName(id));
export const nodeLink = (id) => h("a", { href: `#/node/${id}` }, dot(id), `node ${id}`);
export const bar = (share, tone = "info") =>
  h(`span.bar.${tone}`, h("i", { style: `width:${Math.min(100, share * 100 || 0).toFixed(1)}%` }));
export const card = (title, aside, ...content) =>
  h("section.card", h("div.row", h("h2", title), aside), content);
export const figures = (pairs) =>
  h("dl.figures", pairs.map(([name, ...value]) => h("div.card", h("dt", name), h("dd", value))));

/** With `folds`, rows become blocks on a narrow screen; without, it scrolls sideways. */
export function table(heads, rows, { folds } = {}) {
  const cell = (content, place) => h("td", { "data-label": folds && heads[place] }, content);
  return h("div.scroll", h(folds ? "table.folds" : "table",
    h("thead", h("tr", heads.map((head) => h("th", { scope: "col" }, head)))),
    h("tbody", rows.map((cells) => h("tr", cells.map(cell))))));
}

export const weakestFirst = (groups) => groups.toSorted((a, b) => (a.spare ?? -1) - (b.spare ?? -1));

/** A tone and words for how a group stands. */
export function strength({ spare, leader }) {
  if (spare === null) return ["bad", leader === null ? "no leader" : "no majority"];
  return spare === 0 ? ["warn", "no spare"] : ["good", `can lose ${spare}`];
}
