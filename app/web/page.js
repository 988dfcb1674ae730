/** Starts the page, and opens the view that the URL fragment names. */

import { addressOfScan, guessedWords, matchParameters, parameters } from "/web/address.js";
import { Failure, readFeatures, readItem } from "/web/client.js";
import { undoCorrection } from "/web/corrections.js";
import { $ } from "/web/elements.js";
import { isErasing, listenToErasures, showErasureStatus } from "/web/erasure.js";
import { fail, lastFailure, translateFailure } from "/web/failure.js";
import { clearForm, listenToForm, showChoice } from "/web/form.js";
import { checkEntry, pushAddress, replaceAddress, updateEntry } from "/web/history.js";
import { showRecentScans } from "/web/recent.js";
import { openScan, openUpload, refreshMe } from "/web/scanning.js";
import { addScan, dismissScan, findScan, loadPhotos } from "/web/scans.js";
import { listenToSearch, showSearch } from "/web/search.js";
import { ignoreDoubleTaps } from "/web/taps.js";
import { switchLanguage, texts } from "/web/texts.js";
import { showItem, showLoadingItem } from "/web/views.js";
import { beginVisit, show } from "/web/visit.js";

/** Shows the view that the URL names. */
function route() {
  checkEntry();
  if (isErasing) return;
  const view = parameters();
  if (view.get("item")) return openItem(view.get("item"));
  if (view.has("search")) return openSearch();
  if (view.get("scan")) return openScan(view.get("scan"));
  if (view.has("sending")) return openUpload(view.get("sending"));
  openStart();
}

function openStart() {
  beginVisit();
  const isErased = history.state?.isErased;
  replaceAddress(location.pathname);
  $("erased").hidden = !isErased;
  showRecentScans();
  show("start", isErased ? "erased" : "start-title");
}

function openSearch() {
  beginVisit();
  // A phone's keyboard would cover a category's steps, and the list that the user returns to.
  show("search", parameters().has("category") || history.state.position ? "search-title" : "query");
  showSearch();
}

async function openItem(item) {
  const signal = beginVisit();
  showLoadingItem(findScan(parameters().get("scan"))?.thumbnail);
  show("scan", "scan-title");
  const advice = await readItem(item, matchParameters()).catch((failure) => failure);
  if (signal.aborted) return;
  if (advice instanceof Failure) return fail([404, 422].includes(advice.status) ? "unknownItem" : "noAdvice");
  showItem(advice, guessedWords());
}

function submit(submission) {
  // The confirmation of an erasure is outdated when there is a new scan.
  updateEntry({ isErased: false });
  pushAddress(addressOfScan(addScan(submission)));
  route();
}

/** Sends the failed scan's photo again. */
function retry() {
  const { scan } = lastFailure;
  // Retrying an accepted scan creates a new one. A scan that was not accepted keeps its key, so that a lost response
  // does not create two scans.
  replaceAddress(addressOfScan(scan.taskId ? addScan(scan) : scan));
  route();
}

function restart() {
  clearForm();
  if (location.hash) pushAddress(location.pathname);
  route();
}

/** Gives up the failed scan, unless it is still running. */
function leaveFailure() {
  const { kind, scan } = lastFailure;
  if (scan && !texts.failures[kind].look) dismissScan(scan);
  restart();
}

/** Shows the current view again. A failure stays, because opening its address would repeat the request. */
function redraw() {
  if ($("failure").hidden) route();
  else translateFailure();
}

function changeLanguage() {
  switchLanguage();
  showChoice();
  showErasureStatus();
  refreshMe();
  updateEntry({ position: null });
  redraw();
  $("language").focus();
}

function listen() {
  listenToForm(submit);
  listenToSearch();
  listenToErasures(redraw);
  ignoreDoubleTaps();
  $("retry").addEventListener("click", retry);
  $("look").addEventListener("click", route);
  $("restart").addEventListener("click", leaveFailure);
  $("undo").addEventListener("click", () => {
    undoCorrection(parameters().get("scan"));
    route();
  });
  $("language").addEventListener("click", changeLanguage);
  $("me").addEventListener("toggle", refreshMe);
  $("me-retry").addEventListener("click", () => {
    // The button may be hidden next, and would lose the focus.
    $("me-title").focus();
    refreshMe();
  });
  for (const id of ["again", "cancel"]) $(id).addEventListener("click", restart);
  $("home").addEventListener("click", (event) => {
    event.preventDefault();
    restart();
  });
  // Not popstate: the browser would reset the focus after that event.
  addEventListener("hashchange", route);
}

await loadPhotos();
checkEntry();
listen();
$("unloaded").remove();
if (location.hash || history.state.isErased) route();
else showRecentScans();
readFeatures().then(
  ({ questions }) => ($("question-field").hidden = !questions),
  // The question is optional, so the page works without the field.
  () => {},
);
