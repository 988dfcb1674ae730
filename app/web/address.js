/** Reads and builds the URL fragment. While the user corrects a scan, the fragment keeps that scan's id. */

/** The API refuses a longer query. */
const QUERY_CHARACTERS = 100;

/** Returns the parameters of the current view. */
export function parameters() {
  return new URLSearchParams(location.hash.slice(1));
}

/** Returns the query `q` that a search has added to the address of an item. Older links have `name` and `case`. */
export function matchParameters() {
  return Object.fromEntries([...parameters()].filter(([key]) => ["q", "name", "case"].includes(key)));
}

/** Returns the words for which the current item is only a guess, or "" if it is no guess. */
export function guessedWords() {
  return (parameters().get("guess") ?? "").slice(0, QUERY_CHARACTERS);
}

/** Returns the fragment of a scan. Until the scan is accepted, its idempotency key identifies it. */
export function addressOfScan({ taskId, key }) {
  return taskId ? `#scan=${taskId}` : `#sending=${key}`;
}

/** Returns the fragment of a view that belongs to a scan, or to none. Without a view, it leads to the scan itself. */
export function addressOf(view = {}, scan = parameters().get("scan")) {
  const entries = Object.entries({ ...view, scan });
  return `#${new URLSearchParams(entries.filter(([, value]) => value !== null && value !== undefined))}`;
}
