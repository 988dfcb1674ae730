/** The page's four views (start, search, scan, failure) and the navigation. The URL fragment names the view. */

import { matchParameters, parameters } from "/web/address.js";
import { translated } from "/web/advice.js";
import { Failure, pause, randomId, readFeatures, readItem, send } from "/web/client.js";
import { $ } from "/web/elements.js";
import { erase, showMe, translatedCharacter } from "/web/me.js";
import { prepare } from "/web/photo.js";
import {
  resetProgress,
  secondsSince,
  showConnection,
  showProgress,
  startProgress,
  stopProgress,
} from "/web/progress.js";
import { listenToSearch, showSearch } from "/web/search.js";
import { forget, recall, remember, user } from "/web/storage.js";
import { language, switchLanguage, texts } from "/web/texts.js";
import { clearScan, showAnswer, showFailure, showItem, showPartialResult, showReward } from "/web/views.js";
import { watch } from "/web/watch.js";

/** The fragment while a photo is being sent and its scan has no id yet. */
const SENDING = "#sending";

/** The page retries after this time even if Retry-After is longer. */
const LONGEST_WAIT_MS = 30_000;

/** The error codes after which resending the same photo cannot help. */
const REJECTED = ["model_rejected", "workers_lost"];

/** The photo that was chosen: `{ blob, thumbnail }`. */
let chosen = null;
/**
 * The last submission, kept for a retry: `{ blob, thumbnail, question, key, taskId, notBefore }`. `taskId` is null
 * until it is accepted. `notBefore` (ms since 1970) is the earliest time for a retry.
 */
let submission = null;
/** The latest status of the scan on screen. */
let latest = null;
let stopWatching = () => {};
/** Counts the changes of view. A response that arrives after the user has moved on is ignored. */
let visit = 0;
/** The arguments of the last `showFailure`. */
let lastFailure = null;

function show(view, heading) {
  for (const id of ["start", "search", "scan", "failure"]) $(id).hidden = id !== view;
  document.body.dataset.view = view;
  scrollTo(0, 0);
  $(heading).focus({ preventScroll: true });
}

/** Sets or clears the photo to send. */
function keep(photo) {
  chosen = photo;
  $("drop").hidden = Boolean(photo);
  $("preview").hidden = !photo;
  $("start").classList.toggle("with-preview", Boolean(photo));
  $("submit").disabled = !photo;
}

async function choose(file) {
  if (!file) return;
  const ready = await prepare(file).catch(() => ({ problem: "unprepared" }));
  $("photo-error").textContent = ready.problem ? texts.photo[ready.problem] : "";
  $("photo").setAttribute("aria-invalid", String(Boolean(ready.problem)));
  if (ready.problem) return;
  keep(ready);
  if (ready.thumbnail) $("preview-image").src = ready.thumbnail;
  $("preview-image").hidden = !ready.thumbnail;
  $("preview-image").alt = texts.photo.previewAlt(file.name);
  $("preview-name").textContent = file.name;
  $("live").textContent = texts.photo.chosen(file.name);
}

function forgetPhoto() {
  keep(null);
  submission = null;
  $("form").reset();
  $("camera").value = "";
  $("photo-error").textContent = "";
}

/** Stops watching and animating the current scan. */
function endScan() {
  visit += 1;
  stopWatching();
  resetProgress();
}

/** Opens the scan view for `{ startedAt, thumbnail, seconds? }`. The first two are null if unknown. */
function openScan(scan) {
  endScan();
  clearScan(scan.thumbnail);
  show("scan", "scan-title");
  startProgress(scan);
}

async function submit() {
  const sent = submission;
  const scan = { startedAt: Date.now(), thumbnail: sent.thumbnail };
  openScan(scan);
  const opened = visit;
  const isLeft = () => visit !== opened;
  try {
    await leaveServerAlone(sent.notBefore);
    if (isLeft()) return;
    showProgress({ step: "uploading", progress: 0 });
    sent.taskId = await send({ ...sent, user: user() });
    if (isLeft()) return;
    history.replaceState(null, "", `#scan=${sent.taskId}`);
    remember(sent.taskId, scan);
    follow(sent.taskId);
  } catch (error) {
    if (isLeft()) return;
    const failure = error instanceof Failure ? error : new Failure("serverDown");
    sent.notBefore = Date.now() + failure.afterSeconds * 1000;
    fail(failure.kind, { afterSeconds: failure.afterSeconds });
  }
}

async function leaveServerAlone(notBefore) {
  const ms = Math.min(notBefore - Date.now(), LONGEST_WAIT_MS);
  if (ms <= 0) return;
  showProgress({ step: "waiting", progress: 0 });
  await pause(ms);
}

function follow(taskId) {
  const onFailure = (kind) => fail(kind, { seen: latest?.task_id === taskId ? latest.partial_result : null });
  stopWatching = watch(taskId, { onStatus, onConnection: showConnection, onFailure });
}

function onStatus(status) {
  latest = status;
  const { error, result, partial_result: seen } = status;
  if (status.status === "failed") return fail(REJECTED.includes(error?.code) ? "rejected" : "failed", { error, seen });
  // A scan counts once its reward is decided.
  if (result && result.reward.status !== "pending") askForMe();
  // Only the reward was still to come.
  if ($("scan").dataset.state === "done") return showTranslatedReward(result);
  showProgress(status);
  if (seen) showPartialResult(seen);
  if (status.status !== "completed") return;
  stopProgress();
  keepSeconds(status.task_id);
  showResult(result);
}

async function showResult(result) {
  const opened = visit;
  const shown = await translated(result);
  if (visit !== opened) return;
  showAnswer(shown);
  showTranslatedReward(latest.result);
}

/** Shows the reward at once. After a switch of language, its character is then replaced by the translation. */
async function showTranslatedReward(result) {
  const opened = visit;
  showReward(result);
  if (!result.reward.character || result.language === language) return;
  const character = await translatedCharacter(result.reward.character);
  if (visit === opened) showReward({ ...result, reward: { ...result.reward, character } });
}

function askForMe() {
  showMe(latest?.result?.reward.character);
}

function fail(kind, { error = null, afterSeconds = 0, photo = submission, seen = null } = {}) {
  endScan();
  lastFailure = { kind, afterSeconds, photo, seen };
  showFailure(kind, { error, afterSeconds, photo, seen });
  show("failure", "failure-title");
}

/** Stores the scan's duration, so that a reload shows that and not the time since its start. */
function keepSeconds(taskId) {
  const scan = recall(taskId);
  if (scan.startedAt !== null) remember(taskId, { seconds: secondsSince(scan.startedAt), ...scan });
}

function restart() {
  forgetPhoto();
  if (location.hash) history.pushState(null, "", location.pathname);
  route();
}

/** Sends the same photo again. */
function retry() {
  // Retrying an accepted scan creates a new one. A submission that was not accepted keeps its key, so that a lost
  // response does not create two scans.
  if (submission.taskId !== null) submission = { ...submission, key: randomId(), taskId: null };
  history.replaceState(null, "", SENDING);
  submit();
}

/** Shows the view that the URL names. */
function route() {
  endScan();
  const view = parameters();
  if (view.get("item")) return openItem(view.get("item"));
  if (view.has("search")) return openSearch();
  if (view.get("scan")) return resume(view.get("scan"));
  if (location.hash) history.replaceState(null, "", location.pathname);
  show("start", "start-title");
}

function openSearch() {
  // A category does not focus the field, because a phone's keyboard would cover its steps.
  show("search", parameters().has("category") ? "search-title" : "query");
  showSearch();
}

async function openItem(item) {
  const opened = visit;
  const advice = await readItem(item, matchParameters()).catch((failure) => failure);
  if (visit !== opened) return;
  if (advice instanceof Failure) return fail([404, 422].includes(advice.status) ? "unknownItem" : "noAdvice", { photo: null });
  clearScan(recall(parameters().get("scan")).thumbnail);
  showItem(advice);
  show("scan", "scan-title");
}

function changeLanguage() {
  switchLanguage();
  $("photo-error").textContent = "";
  askForMe();
  // The server's error message is in the previous language, so the page's own text replaces it.
  if (!$("failure").hidden) return showFailure(lastFailure.kind, lastFailure);
  if (location.hash !== SENDING) route();
  $("language").focus();
}

async function eraseEverything() {
  if (!(await erase())) return;
  latest = null;
  forget();
  restart();
  $("erase").focus();
}

function resume(taskId) {
  if (submission?.taskId !== taskId) submission = null;
  openScan(recall(taskId));
  const known = latest?.task_id === taskId ? latest : null;
  showProgress(known ?? { step: "loading", progress: 0 });
  if (known?.partial_result) showPartialResult(known.partial_result);
  follow(taskId);
}

function listen() {
  $("photo").addEventListener("change", (event) => choose(event.target.files[0]));
  $("camera").addEventListener("change", (event) => choose(event.target.files[0]));
  $("form").addEventListener("submit", (event) => {
    event.preventDefault();
    if (!chosen) return void ($("photo-error").textContent = texts.photo.none);
    const question = $("question").value.trim();
    submission = { ...chosen, question, key: randomId(), taskId: null, notBefore: 0 };
    history.pushState(null, "", SENDING);
    submit();
  });
  $("retry").addEventListener("click", retry);
  $("look").addEventListener("click", route);
  $("language").addEventListener("click", changeLanguage);
  $("erase").addEventListener("click", eraseEverything);
  $("me").addEventListener("toggle", askForMe);
  $("me-retry").addEventListener("click", () => {
    // The button may be hidden next, and would lose the focus.
    $("me-title").focus();
    askForMe();
  });
  for (const id of ["again", "cancel", "restart"]) $(id).addEventListener("click", restart);
  $("home").addEventListener("click", (event) => {
    event.preventDefault();
    restart();
  });
  // Not popstate: the browser would reset the focus after that event.
  addEventListener("hashchange", route);
  listenToSearch();
  const take = (files) => !$("start").hidden && choose(files?.[0]);
  addEventListener("paste", (event) => take(event.clipboardData?.files));
  const mark = (isDragging) => document.body.classList.toggle("dragging", isDragging);
  addEventListener("dragover", (event) => {
    event.preventDefault();
    mark(true);
  });
  // relatedTarget is null only when the drag leaves the page.
  addEventListener("dragleave", (event) => mark(event.relatedTarget !== null));
  addEventListener("drop", (event) => {
    event.preventDefault();
    mark(false);
    take(event.dataTransfer.files);
  });
}

listen();
$("unloaded").remove();
// The user may have chosen a file before this script loaded.
choose($("photo").files[0] ?? $("camera").files[0]);
if (location.hash) route();
readFeatures().then(
  ({ questions }) => ($("question-field").hidden = !questions),
  // The question is optional, so the page works without the field.
  () => {},
);
