/**
 * Changes this tab's history. A page cannot delete entries, so each one records the last erasure before its creation.
 *
 * An entry's state is `{ erasedAt, isErased, position }`. `isErased` makes the start view confirm an erasure, and
 * `position` is where the user has left a list.
 */

import { erasedAt } from "/web/storage.js";

/** Adds an entry. The caller shows its view. */
export function pushAddress(address) {
  history.pushState({ erasedAt: erasedAt() }, "", address);
}

/** Changes the address of the current entry. */
export function replaceAddress(address) {
  history.replaceState(history.state, "", address);
}

/** Changes fields of the current entry's state. */
export function updateEntry(fields) {
  history.replaceState({ ...history.state, ...fields }, "");
}

/** Replaces the current entry with the start view, which confirms the erasure. */
export function eraseEntry() {
  history.replaceState({ erasedAt: erasedAt(), isErased: true }, "", location.pathname);
}

/** Erases the current entry if it predates an erasure, and dates it if it is new. Call this before opening a view. */
export function checkEntry() {
  if (history.state?.erasedAt === undefined) updateEntry({ erasedAt: erasedAt() });
  else if (history.state.erasedAt < erasedAt()) eraseEntry();
}
