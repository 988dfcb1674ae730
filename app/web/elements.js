/** Builds elements. Data from the server is always inserted as text, never as markup. */

import { addressOf, parameters } from "/web/address.js";
import { correctScan } from "/web/corrections.js";

const FALLBACK_PICTURE = "/web/icon.svg";

export const $ = (id) => document.getElementById(id);

/** Returns a new element with the given text and properties. */
export function element(tag, text = "", properties = {}) {
  return Object.assign(document.createElement(tag), { textContent: text }, properties);
}

/** Replaces the items of a list. Each entry is a text, an element, or an array of them. */
export function fillList(id, entries) {
  const items = entries.map((entry) => {
    const item = element("li");
    item.append(...[entry].flat());
    return item;
  });
  $(id).replaceChildren(...items);
}

/** Fills a list, and hides its section if it is empty. */
export function fillSection(section, list, entries) {
  fillList(list, entries);
  $(section).hidden = entries.length === 0;
}

/** Capitalizes a name for use as a heading or label. */
export function capitalized(name) {
  return name.charAt(0).toUpperCase() + name.slice(1);
}

/**
 * Returns a link to the advice for an item. `query` is the text that a search has found it for, and `exact` is false if
 * the item is only a guess for that text. If the address has a scan, following the link corrects that scan.
 */
export function itemLink({ item, name, category, case: matched, query, exact = true }) {
  // During an update, a server that ignores `q` still gives the steps for a dangerous case.
  const view = { item, q: query, case: matched?.index, guess: exact ? null : query };
  const scan = parameters().get("scan");
  const link = element("a", "", { href: addressOf(view) });
  // Only a click is a choice. Back also opens the items that the user has rejected.
  if (scan) link.addEventListener("click", () => correctScan(scan, view));
  link.append(element("strong", capitalized(name)), " ", element("span", category));
  return link;
}

/** Returns a character's picture. Characters that an operator has added get the logo. */
export function characterPicture(code) {
  const src = code ? `/web/characters/${encodeURIComponent(code)}.svg` : FALLBACK_PICTURE;
  const picture = element("img", "", { src, alt: "", width: 64, height: 64 });
  picture.addEventListener("error", () => (picture.src = FALLBACK_PICTURE), { once: true });
  return picture;
}
