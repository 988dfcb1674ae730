/** The page's client of the API. */

import { language } from "/web/texts.js";

const SEND_TIMEOUT_MS = 60_000;
const STATUS_TIMEOUT_MS = 4_000;
const READ_TIMEOUT_MS = 10_000;
const MAX_MATCHES = 100;

/**
 * A failed request. `kind` is a key of `texts.failures`. `status` is the HTTP status, or 0 without a response.
 * `afterSeconds` comes from Retry-After, or is 0.
 */
export class Failure extends Error {
  constructor(kind, status = 0, afterSeconds = 0) {
    super(kind);
    this.kind = kind;
    this.status = status;
    this.afterSeconds = afterSeconds;
  }
}

/** Returns a random id. crypto.randomUUID needs HTTPS, but a cluster's address is often plain HTTP. */
export function randomId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/**
 * Sends a photo, which is a data URL, and returns the scan's id. Reuse `key` for a retry, so that a lost response does
 * not create a second scan. Throws `Failure`.
 */
export async function send({ photo, question, user, key }) {
  const body = new FormData();
  body.append("image", blobOf(photo), "photo");
  if (question) body.append("user_input", question);
  const headers = { ...headersOf(user), "Idempotency-Key": key };
  return (await ask("/classify/async", SEND_TIMEOUT_MS, { method: "POST", headers, body }, "tooSlow")).task_id;
}

/** Returns a scan's status in the page's language. Throws `Failure`, of the kind "expired" if the scan is unknown. */
export async function readStatus(taskId) {
  try {
    return await ask(`${pathOf(taskId)}/status?language=${language}`, STATUS_TIMEOUT_MS, { cache: "no-store" });
  } catch (failure) {
    // A malformed id comes from an old or broken link, which means the same to the user.
    throw [400, 404, 422].includes(failure.status) ? new Failure("expired") : failure;
  }
}

/** Returns a user's scans and characters. Throws `Failure`. */
export function readMe(user) {
  return ask("/me", READ_TIMEOUT_MS, { headers: headersOf(user) });
}

/** Erases a user. Throws `Failure`. */
export function eraseMe(user) {
  return ask("/me", SEND_TIMEOUT_MS, { method: "DELETE", headers: headersOf(user) });
}

/** Returns `{ items, total }`: the matches of a query, or all items for an empty query. Throws `Failure`. */
export function searchItems(query) {
  return ask(`/items?${new URLSearchParams({ q: query, limit: MAX_MATCHES })}`, READ_TIMEOUT_MS);
}

/** Returns the advice for an item. `query` has the parameters that select a search's match. Throws `Failure`. */
export function readItem(item, query = {}) {
  return ask(`/items/${encodeURIComponent(item)}?${new URLSearchParams(query)}`, READ_TIMEOUT_MS);
}

/** Returns a rule's description and sources. Throws `Failure`. */
export function readRule(rule) {
  return ask(`/rules/${encodeURIComponent(rule)}`, READ_TIMEOUT_MS);
}

/** Returns the features of this deployment. Throws `Failure`. */
export function readFeatures() {
  return ask("/features", READ_TIMEOUT_MS);
}

/** Returns the base path of a scan. */
export function pathOf(taskId) {
  return `/task/${encodeURIComponent(taskId)}`;
}

/** Resolves after a time in ms. */
export function pause(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Decodes a data URL. The content security policy does not let `fetch` do that. */
function blobOf(dataUrl) {
  const text = atob(dataUrl.split(",")[1] ?? "");
  return new Blob([new Uint8Array(text.length).map((_, index) => text.charCodeAt(index))]);
}

/** A gateway that checks tokens takes the user from `token`. Other gateways use `id`. */
function headersOf({ id, token }) {
  return { "X-User-ID": id, ...(token && { Authorization: `Bearer ${token}` }) };
}

/** Returns a signal that aborts after a time in ms. Safari has AbortSignal.timeout only from version 16. */
function abortAfter(ms) {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
}

/** `timeoutKind` is the kind of the failure if the page or the server stops waiting for the request. */
async function ask(path, timeoutMs, options = {}, timeoutKind = "unreachable") {
  const headers = { "Accept-Language": language, ...options.headers };
  const signal = abortAfter(timeoutMs);
  const response = await fetch(path, { ...options, headers, signal }).catch(() => null);
  if (response?.status === 204) return null;
  // The body may not be JSON: a connection can break mid-response, and a captive portal returns its own page.
  const body = await response?.json().catch(() => null);
  if (response?.ok && body) return body;
  if (signal.aborted || response?.status === 408) throw new Failure(timeoutKind);
  if (!response || response.ok) throw new Failure("unreachable");
  const { status } = response;
  const kinds = {
    401: "signedOut",
    403: "signedOut",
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
  // Retry-After may also be a date, but our servers never send one.
  throw new Failure(kind, status, Number(response.headers.get("Retry-After")) || 0);
}
