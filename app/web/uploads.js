/** Sends the photos of scans. An upload continues when the user leaves its view. */

import { Failure, pause, send } from "/web/client.js";
import { updateScan } from "/web/scans.js";
import { user } from "/web/storage.js";
import { texts } from "/web/texts.js";

/** The page retries after this time even if Retry-After is longer. */
const LONGEST_WAIT_MS = 30_000;

/** Maps each scan that is being sent to the promise of its upload. */
export const uploads = new Map();

/** Sends a scan's photo, unless that is already under way. Resolves to null once it is accepted, or to a `Failure`. */
export function upload(scan) {
  if (!uploads.has(scan)) uploads.set(scan, transfer(scan).finally(() => uploads.delete(scan)));
  return uploads.get(scan);
}

/** Returns the time in ms until the server allows a retry of the scan. */
export function waitBeforeUpload({ notBefore = 0 }) {
  return Math.max(0, Math.min(notBefore - Date.now(), LONGEST_WAIT_MS));
}

/** Returns the key of `texts.failures` that says why sending the scan again cannot help now, or null. */
export function refusalOf({ refusal, notBefore }) {
  return refusal && (refusal.isFinal || Date.now() < notBefore) ? refusal.kind : null;
}

async function transfer(scan) {
  // An erasure in another tab can replace the user during the wait, and must still cover this scan.
  const sender = user();
  const wait = waitBeforeUpload(scan);
  updateScan(scan, { startedAt: Date.now(), notBefore: Date.now() + wait, refusal: null });
  try {
    if (wait > 0) await pause(wait);
    updateScan(scan, { taskId: await send({ ...scan, user: sender }) });
    return null;
  } catch (error) {
    const failure = error instanceof Failure ? error : new Failure("serverDown");
    const { kind, afterSeconds } = failure;
    const refusal = texts.failures[kind].retry ? null : { kind, isFinal: afterSeconds === 0 };
    updateScan(scan, { notBefore: Date.now() + afterSeconds * 1000, refusal });
    return failure;
  }
}
