/** The search view. It shows the matches of a query, or one category. Without an exact match, it offers the categories. */

import { addressOf, parameters } from "/web/address.js";
import { Failure, pause, readItem, readRule, searchItems } from "/web/client.js";
import { $, capitalized, element, fillList, fillSection, itemLink } from "/web/elements.js";
import { isNotice, showEmergency } from "/web/emergency.js";
import { replaceAddress, updateEntry } from "/web/history.js";
import { findScan } from "/web/scans.js";
import { language, texts } from "/web/texts.js";

const TYPING_MS = 200;
/** A faster search shows no progress, which would only flicker. */
const SLOW_MS = 300;

/** The number of the latest request. Responses to earlier ones are ignored. */
let newest = 0;
let typing = null;

/** Fills the view from the URL. */
export async function showSearch() {
  clearTimeout(typing);
  const scan = parameters().get("scan");
  const thumbnail = findScan(scan)?.thumbnail;
  $("search-back").hidden = !scan;
  $("search-back").href = addressOf();
  $("search-photo").hidden = !thumbnail;
  if (thumbnail) $("search-photo").src = thumbnail;
  $("query").value = parameters().get("search").slice(0, $("query").maxLength);
  // The links of an earlier visit may belong to another scan.
  render({});
  await refresh();
  restorePosition();
}

/** Records which link the user follows, and how far the list is scrolled. */
function savePosition({ target }) {
  const link = target.closest(".items a");
  if (link) updateEntry({ position: { top: scrollY, link: link.hash } });
}

function restorePosition() {
  const position = history.state?.position;
  const link = [...$("search").querySelectorAll(".items a")].find(({ hash }) => hash === position?.link);
  if (!link) return;
  link.focus({ preventScroll: true });
  scrollTo(0, position.top);
}

/** Shows the results as soon as they are there. Nothing waits for the parts that need further requests. */
async function refresh() {
  newest += 1;
  const request = newest;
  const isCurrent = () => request === newest;
  const rule = parameters().get("category");
  $("search-retry").hidden = true;
  const slow = setTimeout(() => isCurrent() && showSummary(texts.search.loading, true), SLOW_MS);
  const found = await (rule ? loadCategory(rule) : loadMatches($("query").value.trim())).catch((failure) => failure);
  clearTimeout(slow);
  if (!isCurrent()) return;
  const failed = found instanceof Failure;
  $("search-retry").hidden = !failed;
  render(failed ? { summary: texts.failures[found.kind].title } : found);
  found.lateEmergency?.then((advice) => isCurrent() && showEmergency("search-emergency", advice));
  if (!found.needsCategories) return;
  const categories = await loadCategories().catch(() => null);
  if (!isCurrent()) return;
  if (categories) return showCategories(categories);
  showSummary(`${found.summary} ${texts.search.noCategories}`, false);
  $("search-retry").hidden = false;
}

async function loadMatches(query) {
  if (!query) return { categories: await loadCategories() };
  const { items, total } = await searchItems(query);
  const advice = loadEmergency(items[0], query);
  // Without the red box, the match itself shows the safety steps.
  const emergency = await Promise.race([advice, pause(SLOW_MS)]);
  const results = items.map((match) => ({ ...match, query }));
  const matches = results.filter(({ exact }) => exact);
  const similar = results.filter(({ exact }) => !exact);
  const found = { emergency, lateEmergency: emergency ? null : advice, matches, similar };
  if (matches.length === 0) {
    return { ...found, summary: similar.length > 0 ? texts.search.inexact : texts.search.none, needsCategories: true };
  }
  const summary = total > items.length ? texts.search.truncated(items.length, total) : texts.search.found(items.length);
  return { ...found, summary };
}

/** Returns the best match's advice for an emergency, or else null. If the request fails, the match still leads there. */
async function loadEmergency(match, query) {
  if (!match?.emergency) return null;
  const advice = await readItem(match.item, { q: query, ...(match.case && { case: match.case.index }) }).catch(() => null);
  return advice && { ...advice, language };
}

/** Returns `[rule, name]` for each category. The browser caches the list of items. */
async function loadCategories() {
  const { items } = await searchItems("");
  // A few items have a label of their own, so the most frequent one names the rule.
  const counts = new Map();
  for (const { category } of items) counts.set(category, (counts.get(category) ?? 0) + 1);
  items.sort((first, second) => counts.get(first.category) - counts.get(second.category));
  const names = new Map(items.map(({ rule, category }) => [rule, category]));
  return [...names].sort(([, first], [, second]) => first.localeCompare(second, language));
}

async function loadCategory(rule) {
  const matches = (await searchItems("")).items.filter((item) => item.rule === rule);
  return matches.length > 0 ? { matches, category: await readRule(rule) } : loadMatches("");
}

function render({ emergency = null, summary = "", matches = [], similar = [], categories = [], category = null }) {
  showEmergency("search-emergency", emergency);
  showSummary(summary, false);
  const warned = new Set();
  fillList("matches", matches.map((match) => resultLink(match, warned, emergency)));
  fillSection("similar", "similar-list", similar.map((match) => resultLink(match, warned, emergency)));
  showCategories(categories);
  $("category").hidden = !category;
  if (!category) return;
  $("category-name").textContent = capitalized(category.category);
  $("category-description").textContent = category.description;
  fillList("category-steps", category.disposal_steps ?? []);
}

function showCategories(categories) {
  fillSection("materials", "material-list", categories.map(categoryLink));
}

function showSummary(text, isLoading) {
  $("search-summary").textContent = text;
  $("search-summary").classList.toggle("loading", isLoading);
  $("results").setAttribute("aria-busy", String(isLoading));
}

/**
 * Shows each warning only under the first result that has it. `warned` collects the warnings shown so far. `emergency`
 * is the advice in the red box, or null.
 */
function resultLink(match, warned, emergency) {
  const link = itemLink(match);
  const condition = match.case && `${match.case.when}: ${match.case.then}`;
  const isShown = match.emergency ? emergency || warned.has(condition) : match.case && isNotice(match, match.case);
  if (condition && !isShown) link.append(element("p", condition));
  warned.add(condition);
  const warnings = (match.warnings ?? []).filter((warning) => !warned.has(warning));
  for (const warning of warnings) warned.add(warning);
  if (warnings.length > 0) link.append(element("p", warnings.join(" "), { className: "warning" }));
  return link;
}

function categoryLink([rule, name]) {
  const link = element("a", "", { href: addressOf({ search: "", category: rule }) });
  link.append(element("strong", capitalized(name)));
  return link;
}

function search() {
  clearTimeout(typing);
  // Tapping a result commits a Korean syllable, which can start a search after the address has changed.
  if (!parameters().has("search")) return;
  // The query is kept in the address, so that Back returns to its matches.
  replaceAddress(addressOf({ search: $("query").value }));
  updateEntry({ position: null });
  refresh();
}

export function listenToSearch() {
  $("search").addEventListener("click", savePosition);
  $("query").addEventListener("input", () => {
    clearTimeout(typing);
    typing = setTimeout(search, TYPING_MS);
  });
  $("search-form").addEventListener("submit", (event) => {
    event.preventDefault();
    search();
  });
  $("search-retry").addEventListener("click", () => {
    $("query").focus();
    refresh();
  });
}
