/** The failure view. */

import { readStatus } from "/web/client.js";
import { showEarlyAdvice } from "/web/early.js";
import { $ } from "/web/elements.js";
import { showEmergency } from "/web/emergency.js";
import { texts } from "/web/texts.js";
import { beginVisit, show } from "/web/visit.js";

/** The last failure, as `{ kind, scan, taskId, error, afterSeconds, seen }`. */
export let lastFailure = null;

/**
 * Opens the view for a key of `texts.failures`. `scan` is the scan that has failed, if this tab knows it. `error` is the
 * server's error, `afterSeconds` comes from Retry-After, and `seen` is the scan's partial result. `taskId` is the
 * scan that `error` and `seen` come from.
 */
export function fail(kind, { scan = null, taskId = null, error = null, afterSeconds = 0, seen = null } = {}) {
  beginVisit();
  lastFailure = { kind, scan, taskId, error, afterSeconds, seen };
  fillFailure();
  show("failure", "failure-title");
}

/** Shows the last failure in the page's language, without repeating what has failed. */
export async function translateFailure() {
  const failure = lastFailure;
  fillFailure();
  const status = failure.taskId && (await readStatus(failure.taskId).catch(() => null));
  if (!status || failure !== lastFailure || $("failure").hidden) return;
  Object.assign(failure, { error: status.error, seen: status.partial_result });
  fillFailure();
}

function fillFailure() {
  const { kind, scan, error, afterSeconds, seen } = lastFailure;
  showEmergency("failure-emergency", seen);
  showEarlyAdvice(seen, "failure-card");
  const failure = texts.failures[kind];
  $("failure-title").textContent = failure.title;
  $("failure-text").textContent = error?.message ?? failure.text(afterSeconds);
  const mayRetry = Boolean(failure.retry && scan?.photo);
  $("failure-photo").hidden = !(mayRetry && scan.thumbnail);
  if (!$("failure-photo").hidden) $("failure-photo").src = scan.thumbnail;
  showButtons({ look: failure.look, retry: mayRetry && failure.retry, restart: texts.restart(Boolean(scan?.photo)) });
}

/** Shows the buttons that have a label, and emphasizes the first one. */
function showButtons(labels) {
  const first = Object.keys(labels).find((id) => labels[id]);
  for (const [id, label] of Object.entries(labels)) {
    $(id).hidden = !label;
    $(id).textContent = label || "";
    $(id).classList.toggle("primary", id === first);
    $(id).classList.toggle("quiet", id !== first);
  }
}
