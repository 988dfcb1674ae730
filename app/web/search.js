/** The search view. An empty query lists all items. */

import { Failure, searchItems } from "/web/client.js";
import { $, fillList, itemLink } from "/web/elements.js";
import { texts } from "/web/texts.js";

const TYPING_MS = 200;

/** The number of the latest request. Responses to earlier ones are ignored. */
let newest = 0;
let typing = null;

/** Shows the matches for a query. */
export async function showMatches(query) {
  newest += 1;
  const request = newest;
  const items = await searchItems(query.trim()).catch((failure) => failure);
  if (request !== newest) return;
  const failed = items instanceof Failure;
  $("search-retry").hidden = !failed;
  $("search-summary").textContent = failed ? texts.failures[items.kind].title : summary(query, items.length);
  fillList("matches", failed ? [] : items.map(itemLink));
}

function summary(query, count) {
  if (!query.trim()) return texts.search.all(count);
  return count > 0 ? texts.search.found(count) : texts.search.none;
}

function search() {
  clearTimeout(typing);
  if ($("search").hidden) return;
  // The query is kept in the address, so that Back returns to its matches.
  history.replaceState(null, "", `#${new URLSearchParams({ search: $("query").value })}`);
  showMatches($("query").value);
}

export function listenToSearch() {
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
    search();
  });
}
