/** The start view's links to the last scan, and to each scan whose result the user has not seen. */

import { addressOf, addressOfScan } from "/web/address.js";
import { findCorrection } from "/web/corrections.js";
import { element, fillSection } from "/web/elements.js";
import { listedScans } from "/web/scans.js";
import { texts } from "/web/texts.js";
import { refusalOf, uploads } from "/web/uploads.js";

/** Fills the list, and does so again when an upload ends. */
export function showRecentScans() {
  fillSection("recent", "recent-list", listedScans().map(scanLink));
  if (uploads.size > 0) Promise.race(uploads.values()).then(showRecentScans);
}

function scanLink(scan) {
  const { title, action } = texts.recent[stateOf(scan)];
  const correction = findCorrection(scan.taskId);
  const link = element("a", "", { href: correction ? addressOf(correction, scan.taskId) : addressOfScan(scan) });
  if (scan.thumbnail) link.append(element("img", "", { src: scan.thumbnail, alt: "" }));
  link.append(element("strong", title), " ", element("span", action));
  return link;
}

function stateOf(scan) {
  if (scan.taskId) return scan.isSeen ? "seen" : "sent";
  if (uploads.has(scan)) return "sending";
  return refusalOf(scan) ? "refused" : "unsent";
}
