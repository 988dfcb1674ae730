/**
 * The scans of this tab. They are stored from the moment of their submission, so that Back or a reload loses none.
 *
 * A scan is `{ key, taskId, photo, thumbnail, question, startedAt, seconds, notBefore, storedAt, secret, refusal,
 * isSeen, isListed }`.
 * - `key` is its idempotency key. `taskId` is null until it is accepted.
 * - `photo` and `thumbnail` are data URLs, or null.
 * - `startedAt` and `notBefore`, the earliest time for a retry, are in ms since 1970. `seconds` is its duration.
 * - `storedAt` is the time at which the photo was moved to IndexedDB, if it is there. `secret` decrypts it.
 * - `refusal` is `{ kind, isFinal }` after a failed upload that must not be repeated, ever or until `notBefore`.
 * - `isSeen` says that the user has seen its result, and `isListed` that the start view links to it.
 */

import { randomId } from "/web/client.js";
import { deletePhoto, deletePhotosBefore, readPhoto, writePhoto } from "/web/database.js";
import { erasedAt, readScans, writeScans } from "/web/storage.js";

/** The server keeps results and idempotency keys for this long. */
export const KEPT_MS = 3_600_000;

/** Whatever the browser has stored before this time has expired, or has been erased. */
export const keptSince = Math.max(erasedAt(), Date.now() - KEPT_MS);

let scans = readScans().filter(({ startedAt }) => startedAt > keptSince);
deletePhotosBefore(keptSince);
save();

/** Loads the photos that are in IndexedDB. Wait for this before opening a scan. */
export async function loadPhotos() {
  for (const scan of scans.filter(({ storedAt }) => storedAt)) scan.photo = await readPhoto(scan);
}

/** Adds a scan and returns it. Of the earlier scans, only those with an unseen result stay listed. */
export function addScan({ photo, thumbnail, question }) {
  for (const seen of scans.filter(({ isSeen }) => isSeen)) dismissScan(seen);
  const scan = { key: randomId(), taskId: null, photo, thumbnail, question, startedAt: Date.now(), isListed: true };
  scans.push(scan);
  save();
  return scan;
}

/** Changes fields of a scan. */
export function updateScan(scan, fields) {
  Object.assign(scan, fields);
  save();
}

/** Unlists a scan, and drops its pictures. Its id stays, because the browser's history may still lead to it. */
export function dismissScan(scan) {
  updateScan(scan, { isListed: false, photo: null, thumbnail: null, question: "" });
}

/** Returns the scan with this key or task id, or null. */
export function findScan(id) {
  return (id && scans.find(({ key, taskId }) => id === key || id === taskId)) || null;
}

/** Returns the scans to which the start view links, newest first. */
export function listedScans() {
  return scans.filter(({ isListed }) => isListed).reverse();
}

/** Deletes all scans. */
export function forgetScans() {
  scans = [];
  deletePhotosBefore(Infinity);
  save();
}

/**
 * Stores a photo only until it is accepted. sessionStorage comes first, because it ends with the tab. While the scans
 * do not fit, the largest photo moves to IndexedDB. Without any picture, the ids still lead to the results.
 */
function save() {
  for (const scan of scans.filter((scan) => scan.storedAt && (scan.taskId || !scan.isListed))) {
    deletePhoto(scan);
    scan.storedAt = null;
    scan.secret = null;
  }
  const movable = scans.filter((scan) => storedForm(scan).photo);
  for (const scan of movable.sort((first, second) => second.photo.length - first.photo.length)) {
    if (writeScans(scans.map(storedForm))) return;
    scan.storedAt = Date.now();
    scan.secret = randomId();
    writePhoto(scan);
  }
  if (!writeScans(scans.map(storedForm))) writeScans(scans.map((scan) => ({ ...storedForm(scan), thumbnail: null })));
}

function storedForm(scan) {
  if (scan.taskId) return { ...scan, photo: null, question: "" };
  return scan.storedAt ? { ...scan, photo: null } : scan;
}
