/** Shows one scan from its upload to its result or failure. */

import { addressOfScan } from "/web/address.js";
import { pause } from "/web/client.js";
import { $ } from "/web/elements.js";
import { wasRecentlyErased } from "/web/erasure.js";
import { fail } from "/web/failure.js";
import { replaceAddress } from "/web/history.js";
import { showMe } from "/web/me.js";
import { secondsSince, showConnection, showProgress, startProgress, stopProgress } from "/web/progress.js";
import { findScan, updateScan } from "/web/scans.js";
import { language } from "/web/texts.js";
import { refusalOf, upload, waitBeforeUpload } from "/web/uploads.js";
import { clearScan, showAnswer, showPartialResult, showReward } from "/web/views.js";
import { beginVisit, show } from "/web/visit.js";
import { watch } from "/web/watch.js";

/** The error codes after which resending the same photo cannot help. */
const REJECTED = ["model_rejected", "workers_lost"];

/** The latest status of the scan that was last on screen. */
let latest = null;

/** Shows the upload of the scan with this key, and then its progress. A repeated upload returns the same scan. */
export async function openUpload(key) {
  const scan = findScan(key);
  if (!scan?.taskId) {
    if (!scan?.photo) return fail(!scan && wasRecentlyErased() ? "erased" : "interrupted", { scan });
    const refusal = refusalOf(scan);
    if (refusal) return fail(refusal, { scan, afterSeconds: Math.ceil((scan.notBefore - Date.now()) / 1000) });
    const accepted = upload(scan);
    const signal = openView(scan);
    showUploading(scan, signal);
    const failure = await accepted;
    if (signal.aborted) return;
    if (failure) return fail(failure.kind, { scan, afterSeconds: failure.afterSeconds });
    replaceAddress(addressOfScan(scan));
    return follow(scan.taskId, signal);
  }
  replaceAddress(addressOfScan(scan));
  openScan(scan.taskId);
}

/** Shows an accepted scan, which may also come from a link. */
export function openScan(taskId) {
  const signal = openView(findScan(taskId));
  const known = latest?.task_id === taskId ? latest : null;
  showProgress(known ?? { step: "loading", progress: 0 });
  if (known?.partial_result?.language === language) showPartialResult(known.partial_result);
  follow(taskId, signal);
}

/** Reloads the user's history, which should have the character of the latest scan. */
export function refreshMe() {
  showMe(latest?.result?.reward.character);
}

function openView(scan) {
  const signal = beginVisit();
  clearScan(scan?.thumbnail);
  show("scan", "scan-title");
  startProgress(scan ?? { startedAt: null });
  return signal;
}

async function showUploading(scan, signal) {
  const wait = waitBeforeUpload(scan);
  if (wait > 0) {
    showProgress({ step: "waiting", progress: 0 });
    await pause(wait);
  }
  if (!signal.aborted && !scan.taskId) showProgress({ step: "uploading", progress: 0 });
}

function follow(taskId, signal) {
  const scan = findScan(taskId);
  const onFailure = (kind) => {
    if (kind === "expired" && !scan && wasRecentlyErased()) return fail("erased");
    fail(kind, { scan, taskId, seen: latest?.task_id === taskId ? latest.partial_result : null });
  };
  const stop = watch(taskId, { onStatus: (status) => showStatus(status, scan), onConnection: showConnection, onFailure });
  signal.addEventListener("abort", stop);
}

function showStatus(status, scan) {
  latest = status;
  const { task_id: taskId, error, result, partial_result: seen } = status;
  if (scan && (result || error)) markSeen(scan);
  if (status.status === "failed") {
    return fail(REJECTED.includes(error?.code) ? "rejected" : "failed", { scan, taskId, error, seen });
  }
  // A scan counts once its reward is decided.
  if (result && result.reward.status !== "pending") refreshMe();
  // Only the reward was still to come.
  if ($("scan").dataset.state === "done") return showReward(result);
  showProgress(status);
  if (seen) showPartialResult(seen);
  if (status.status !== "completed") return;
  stopProgress();
  showAnswer(result);
  showReward(result);
}

/** Also stores the scan's duration, so that a reload shows that and not the time since its start. */
function markSeen(scan) {
  updateScan(scan, { isSeen: true, seconds: scan.seconds ?? secondsSince(scan.startedAt) });
}
