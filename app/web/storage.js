/** The browser's storage, which may be blocked or full: the user, this tab's scans, corrections and erasures. */

import { randomId } from "/web/client.js";

const TOKEN = "eco2.token";
const USER = "eco2.user";
const SCANS = "eco2.scan";
const CORRECTIONS = "eco2.corrections";
const ERASED = "eco2.erased";
/** This key exists from the start of an erasure until the server has confirmed it. */
export const ERASING = "eco2.erasing";

/** If storage is blocked, each page load is a new user. */
const newcomer = newUserId();

/** Returns the user as `{ id, token }`. A login on this site may have left the token in the tab's storage. */
export function user() {
  if (!read("localStorage", USER)) write("localStorage", USER, newUserId());
  return { id: read("localStorage", USER) || newcomer, token: read("sessionStorage", TOKEN) };
}

/** Returns the stored scans. Earlier releases stored one scan instead of a list. */
export function readScans() {
  return readList("sessionStorage", SCANS);
}

/** Replaces the stored scans, and returns whether that succeeded. */
export function writeScans(scans) {
  return writeList("sessionStorage", SCANS, scans);
}

/** Returns the stored corrections of all tabs. */
export function readCorrections() {
  return readList("localStorage", CORRECTIONS);
}

/** Replaces the stored corrections. */
export function writeCorrections(corrections) {
  writeList("localStorage", CORRECTIONS, corrections);
}

/** Records that the user wants to be erased. */
export function requestErasure() {
  write("localStorage", ERASING, identity());
}

/** Returns whether this tab's user has an unfinished erasure. Someone else who has signed in must not be erased. */
export function isErasureRequested() {
  const requester = read("localStorage", ERASING);
  return requester !== null && requester === identity();
}

/** Deletes the user's id and corrections, and records the time for the other tabs. */
export function recordErasure() {
  write("localStorage", ERASED, String(Date.now()));
  for (const key of [USER, CORRECTIONS, ERASING]) write("localStorage", key, null);
}

/** Returns the time of this browser's last erasure in ms since 1970, or 0. */
export function erasedAt() {
  return Number(read("localStorage", ERASED));
}

/** Returns whom the server would erase: the subject of this tab's token, or else the browser's user. */
function identity() {
  const { id, token } = user();
  try {
    return JSON.parse(atob(token.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"))).sub ?? id;
  } catch {
    return id;
  }
}

function newUserId() {
  return `web-${randomId()}`;
}

function readList(area, key) {
  try {
    return [JSON.parse(read(area, key)) ?? []].flat();
  } catch {
    return [];
  }
}

function writeList(area, key, list) {
  return write(area, key, list.length > 0 ? JSON.stringify(list) : null);
}

/** `area` is the name of a storage, because even accessing it can throw. */
function read(area, key) {
  try {
    return window[area].getItem(key);
  } catch {
    return null;
  }
}

/** Stores a value, or deletes it if it is null. Returns whether that succeeded. */
function write(area, key, value) {
  try {
    if (value === null) window[area].removeItem(key);
    else window[area].setItem(key, value);
    return true;
  } catch {
    return false;
  }
}
