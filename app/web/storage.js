/** Stores the user's id and the current scan in the browser, so that a reload can resume the scan. */

import { randomId } from "/web/client.js";

const TOKEN = "eco2.token";
const USER = "eco2.user";
const SCAN = "eco2.scan";

/** If storage is blocked, each page load is a new user. */
const newcomer = `web-${randomId()}`;

/** Returns the user as `{ id, token }`. */
export function user() {
  return { id: userId(), token: accessToken() };
}

/** Returns this browser's id, which persists between visits if storage is allowed. */
function userId() {
  try {
    const known = localStorage.getItem(USER);
    if (!known) localStorage.setItem(USER, newcomer);
    return known || newcomer;
  } catch {
    return newcomer;
  }
}

/** The access token that a login on this site has left in the tab's storage, or null. */
function accessToken() {
  try {
    return sessionStorage.getItem(TOKEN);
  } catch {
    return null;
  }
}

/** Keeps a scan: `{ startedAt, thumbnail, seconds? }`. */
export function remember(taskId, scan) {
  try {
    sessionStorage.setItem(SCAN, JSON.stringify({ taskId, ...scan }));
  } catch {
    // If storage is blocked or full, a reload loses only the thumbnail and the clock.
  }
}

/** Deletes the stored scan with its thumbnail. */
export function forget() {
  try {
    sessionStorage.removeItem(SCAN);
  } catch {
    // Without storage, nothing was stored.
  }
}

/** Returns a stored scan. `startedAt` and `thumbnail` are null if none was stored. */
export function recall(taskId) {
  try {
    const scan = JSON.parse(sessionStorage.getItem(SCAN));
    if (scan?.taskId === taskId) return scan;
  } catch {
    // Treat unreadable storage as empty.
  }
  return { startedAt: null, thumbnail: null };
}
