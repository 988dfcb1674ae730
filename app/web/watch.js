/** Watches a scan through its event stream, and polls its status when the stream fails. */

import { Failure, pathOf, readStatus } from "/web/client.js";

/**
 * How long the page watches before it asks the user what to do. This covers four attempts of a model call that times
 * out, and the pauses between them.
 */
const WATCH_LIMIT_MS = 5 * 60_000;

const POLL_MS = 1_000;
/**
 * The status is polled after this much silence, because a buffering proxy or a sleeping laptop can stall a stream
 * without an error.
 */
const SILENCE_MS = 3_000;

/**
 * Watches a scan until its reward is decided, and reconnects after any outage. Returns a function that stops it.
 *
 * It calls `onStatus(status)` for each newer status, and `onConnection(isThere)` when the connection is lost or
 * restored. It calls `onFailure(kind)` at most once: with "expired", or with "timedOut" if the scan is still running
 * after `WATCH_LIMIT_MS`.
 */
export function watch(taskId, { onStatus, onConnection, onFailure }) {
  const deadline = Date.now() + WATCH_LIMIT_MS;
  // The browser reconnects automatically until the server responds with 204.
  const stream = new EventSource(`${pathOf(taskId)}/events`);
  const watching = new AbortController();
  const { signal } = watching;
  let timer = null;
  let progress = -1;
  /** The number of the latest status request. Responses to earlier ones are ignored. */
  let newest = 0;

  function stop() {
    watching.abort();
    stream.close();
    clearTimeout(timer);
  }

  function fail(kind) {
    stop();
    if (progress < 100) onFailure(kind);
  }

  function take(status) {
    onConnection(true);
    const ended = status.status === "completed" || status.status === "failed";
    // A polled status may arrive after a newer event. A queued scan and one that has just started both have 0 %.
    const reached = status.status === "queued" ? -1 : status.progress;
    if (reached < progress && !ended) return;
    progress = reached;
    if (ended && status.result?.reward?.status !== "pending") stop();
    onStatus(status);
  }

  function askIn(ms) {
    clearTimeout(timer);
    if (!signal.aborted) timer = setTimeout(ask, ms);
  }

  async function ask() {
    newest += 1;
    const question = newest;
    const answer = await readStatus(taskId).catch((failure) => failure);
    if (signal.aborted || question !== newest) return;
    if (!(answer instanceof Failure)) {
      take(answer);
      if (!signal.aborted && Date.now() >= deadline) fail("timedOut");
    } else if (answer.kind === "expired") {
      fail("expired");
    } else {
      onConnection(false);
    }
    askIn(stream.readyState === EventSource.OPEN ? SILENCE_MS : POLL_MS);
  }

  stream.addEventListener("progress", (event) => {
    take(JSON.parse(event.data));
    askIn(SILENCE_MS);
  });
  for (const name of ["online", "offline"]) addEventListener(name, ask, { signal });
  document.addEventListener("visibilitychange", ask, { signal });
  ask();
  return stop;
}
