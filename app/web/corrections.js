/** Remembers which item the user has chosen instead of a scan's result. The server never learns of it. */

import { keptSince } from "/web/scans.js";
import { readCorrections, writeCorrections } from "/web/storage.js";

writeCorrections(readCorrections().filter(({ chosenAt }) => chosenAt > keptSince));

/** Stores the parameters of the chosen item's address as the correction of a scan. */
export function correctScan(taskId, view) {
  undoCorrection(taskId);
  writeCorrections([...readCorrections(), { taskId, view, chosenAt: Date.now() }]);
}

/** Deletes a scan's correction. */
export function undoCorrection(taskId) {
  writeCorrections(readCorrections().filter((correction) => correction.taskId !== taskId));
}

/** Returns the parameters of the address of the item that corrects a scan, or null. */
export function findCorrection(taskId) {
  return readCorrections().find((correction) => correction.taskId === taskId)?.view ?? null;
}
