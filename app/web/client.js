/** The API as the page uses it: sending a photo, asking what has become of a scan, and what it knows of the user. */

import { language } from "/web/texts.js";

const SEND_TIMEOUT_MS = 60_000;
const STATUS_TIMEOUT_MS = 4_000;
const READ_TIMEOUT_MS = 10_000;
const IN_PROGRESS_TRIES = 5;
const IN_PROGRESS_MS = 1_000;

/**
 * A failure that texts.failures has words for. `status` is the answer's, 0 if there was none; `afterSeconds` is how long
 * the server wants to be left alone, or 0.
 */
export class Failure extends Error {
  constructor(kind, status = 0, afterSeconds = 0) {
    super(kind);
    this.kind = kind;
    this.status = status;
    this.afterSeconds = afterSeconds;
  }
}

/** A random name. crypto.randomUUID exists on https pages only, and a cluster's address is often plain http. */
export function randomId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Sends a photo and returns the scan's id. `key` must be the same when the same submission is sent again, so that a
 * lost answer does not make a second scan. `user` is who asks. Throws `Failure`.
 */
export async function send({ blob, question, user, key }) {
  const body = new FormData();
  body.append("image", blob, blob.name ?? "photo.jpg");
  if (question) body.append("user_input", question);
  const headers = { ...headersOf(user), "Idempotency-Key": key };
  for (let tries = 1; ; tries += 1) {
    try {
      return (await ask("/classify/async", SEND_TIMEOUT_MS, { method: "POST", headers, body })).task_id;
    } catch (failure) {
      // 409: an earlier try of this submission is still being accepted.
      if (failure.status !== 409 || tries >= IN_PROGRESS_TRIES) throw failure;
    }
    await pause(IN_PROGRESS_MS);
  }
}

/** The status of a scan. Throws `Failure`, of the kind "expired" where the server knows no such scan. */
export async function readStatus(taskId) {
  try {
    return await ask(`${pathOf(taskId)}/status`, STATUS_TIMEOUT_MS, { cache: "no-store" });
  } catch (failure) {
    // An id that the server refuses as malformed has come from an old or broken address: to a person it is the same.
    throw [400, 404, 422].includes(failure.status) ? new Failure("expired") : failure;
  }
}

/** What a user has scanned and earned. Throws `Failure`. */
export function readMe(user) {
  return ask("/me", READ_TIMEOUT_MS, { headers: headersOf(user) });
}

/** Erases a user. Throws `Failure`. */
export function eraseMe(user) {
  return ask("/me", SEND_TIMEOUT_MS, { method: "DELETE", headers: headersOf(user) });
}

/** Returns the items that match a query, or all items for an empty query. Throws `Failure`. */
export async function searchItems(query) {
  return (await ask(`/items?${new URLSearchParams({ q: query })}`, READ_TIMEOUT_MS)).items;
}

/** Returns the advice for an item. Throws `Failure`. */
export function readItem(item) {
  return ask(`/items/${encodeURIComponent(item)}`, READ_TIMEOUT_MS);
}

/** Returns a rule's description and sources. Throws `Failure`. */
export function readRule(rule) {
  return ask(`/rules/${encodeURIComponent(rule)}`, READ_TIMEOUT_MS);
}

/** Returns the features of this deployment. Throws `Failure`. */
export function readFeatures() {
  return ask("/features", READ_TIMEOUT_MS);
}

/** The path below which a scan is found. */
export function pathOf(taskId) {
  return `/task/${encodeURIComponent(taskId)}`;
}

/** Resolves after a time in ms. */
export function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** A gateway that checks tokens takes the user from `token`, others from `id`. */
function headersOf({ id, token }) {
  return { "X-User-ID": id, ...(token && { Authorization: `Bearer ${token}` }) };
}

async function ask(path, timeoutMs, options = {}) {
  // During an update, older pods ignore this header, but they would refuse a form field.
  const headers = { "Accept-Language": language, ...options.headers };
  const response = await fetch(path, { ...options, headers, signal: AbortSignal.timeout(timeoutMs) }).catch(() => null);
  if (response?.status === 204) return null;
  // A connection may break in the middle of an answer, and a hotel's network answers everything with a page of its own.
  const body = await response?.json().catch(() => null);
  if (response?.ok && body) return body;
  if (!response || response.ok) throw new Failure("unreachable");
  const { status } = response;
  const kinds = {
    401: "signedOut",
    403: "signedOut",
    408: "unreachable",
    409: "serverDown",
    413: "tooLarge",
    415: "unknownFormat",
    422: "badPhoto",
    429: "tooMany",
  };
  const causes = { empty: "emptyPhoto", "too-many-pixels": "tooManyPixels" };
  const types = {
    "urn:eco2:problem:too-many-open-scans": "tooManyOpen",
    "urn:eco2:problem:too-many-scans-per-day": "tooManyToday",
  };
  const kind = types[body?.type] ?? causes[body?.cause] ?? kinds[status] ?? (status >= 500 ? "serverDown" : "badRequest");
  // Its other form, a date, is none that our servers use.
  throw new Failure(kind, status, Number(response.headers.get("Retry-After")) || 0);
}
