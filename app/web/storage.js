/** What the browser keeps: who asks, and the scan in sight, so that a reload goes on with it. */

import { randomId } from "/web/client.js";

const TOKEN = "eco2.token";
const USER = "eco2.user";
const SCAN = "eco2.scan";

/** Storage may be forbidden: then each page load is a user of its own. */
const newcomer = `web-${randomId()}`;

/** Who asks: `{ id, token }`. */
export function user() {
  return { id: userId(), token: accessToken() };
}

/** A name for this browser, the same at every visit where storage is allowed. */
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
    // Without storage, or without room in it, a reload only loses the picture and the clock.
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

/** What was kept of a scan; `startedAt` and `thumbnail` are null when nothing was. */
export function recall(taskId) {
  try {
    const scan = JSON.parse(sessionStorage.getItem(SCAN));
    if (scan?.taskId === taskId) return scan;
  } catch {
    // As if nothing had been kept.
  }
  return { startedAt: null, thumbnail: null };
}
