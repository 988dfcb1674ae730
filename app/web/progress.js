/** The bar, the four stages, the title and the clock of a running scan. */

import { $ } from "/web/elements.js";
import { texts } from "/web/texts.js";

const STAGES = ["scan", "analyze", "answer", "complete"];
/** Each step's range on the bar, and its usual duration. */
const SHARES = {
  uploading: { from: 0, to: 2, seconds: 2 },
  pending: { from: 0, to: 6, seconds: 4 },
  scan: { from: 0, to: 33, seconds: 3.5 },
  analyze: { from: 33, to: 66, seconds: 1 },
  answer: { from: 66, to: 99, seconds: 7 },
  complete: { from: 100, to: 100, seconds: 1 },
};
/** In these steps, only this tab has the photo, so the address works nowhere else. */
const UNSENT_STEPS = ["waiting", "uploading"];
const SLOW_SECONDS = 30;
const TICK_MS = 200;
/** Each stage is shown for at least this long, because some steps take only 10 ms. */
const STAGE_MS = 400;

let step = "pending";
let stepSince = 0;
let progress = 0;
/** The bar's position in percent. It never decreases. */
let painted = 0;
let offline = false;
/** The server's message for a waiting scan. */
let waiting = "";
let wantedStage = -1;
let shownStage = -1;
/** Whether the scan is in a step that has no stage on the page. */
let isBetweenStages = false;
let stageTimer = null;
let clock = null;

/** Restarts the display. `startedAt` (ms since 1970) is null if unknown. `seconds` is a finished scan's duration. */
export function startProgress({ startedAt, seconds = null }) {
  resetProgress();
  wantedStage = shownStage = -1;
  offline = false;
  waiting = "";
  step = null;
  painted = 0;
  showProgress({ step: "pending", progress: 0 });
  paintStages();
  const tick = () => {
    const passed = seconds ?? (startedAt === null ? null : secondsSince(startedAt));
    $("elapsed").textContent = passed === null ? "" : texts.result.elapsed(passed);
    const slow = passed >= SLOW_SECONDS ? texts.notices[UNSENT_STEPS.includes(step) ? "slowUpload" : "slow"] : "";
    showNotice(offline ? texts.notices.offline : waiting || slow);
    paintBar();
  };
  tick();
  clock = setInterval(tick, TICK_MS);
}

/** Stops the clock and the stages, which would otherwise go on changing the title. */
export function resetProgress() {
  stopProgress();
  clearTimeout(stageTimer);
  stageTimer = null;
}

/** Stops the clock. */
export function stopProgress() {
  clearInterval(clock);
  showNotice("");
}

/** Whole seconds since a time in ms since 1970. */
export function secondsSince(time) {
  return Math.max(0, Math.round((Date.now() - time) / 1000));
}

/** Shows a status' step and progress. */
export function showProgress(status) {
  if (status.step !== step) {
    step = status.step;
    stepSince = performance.now();
    isBetweenStages = status.status === "processing" && !STAGES.includes(step);
    if (isBetweenStages) showAddedStep(status);
    else showStage(STAGES.indexOf(step));
  }
  progress = status.progress;
  waiting = status.waiting?.message ?? "";
  $("bar").setAttribute("aria-valuenow", String(progress));
  $("bar").setAttribute("aria-valuetext", `${progress}% · ${stepText(step)}`);
  paintBar();
}

/** Records whether the connection is available. */
export function showConnection(isThere) {
  offline = !isThere;
}

function stepText(name) {
  return texts.steps[name] ?? texts.otherStep;
}

/** Shows the stages so far as done. After a reload, only a partial result tells that the first one is done. */
function showAddedStep(status) {
  shownStage = Math.max(shownStage, wantedStage, status.partial_result ? 0 : -1);
  announce(step);
  paintStages();
}

function showStage(stage) {
  wantedStage = stage;
  if (stage < 0) return announce(step);
  if (shownStage < 0) shownStage = stage - 1;
  if (stageTimer === null) nextStage();
}

function nextStage() {
  if (shownStage >= wantedStage) {
    stageTimer = null;
    return;
  }
  shownStage += 1;
  announce(STAGES[shownStage]);
  paintStages();
  stageTimer = setTimeout(nextStage, STAGE_MS);
}

function announce(shownStep) {
  $("scan-title").textContent = stepText(shownStep);
  // views.js announces the end together with the answer, and this would interrupt it.
  if (step !== "complete") $("live").textContent = stepText(shownStep);
}

function paintStages() {
  for (const item of $("stages").children) {
    const place = STAGES.indexOf(item.dataset.step);
    const done = place < shownStage || (place === shownStage && isBetweenStages) || STAGES[shownStage] === "complete";
    const state = done ? "done" : place === shownStage ? "active" : "waiting";
    item.dataset.state = state;
    item.ariaLabel = `${item.textContent}: ${texts.stageStates[state]}`;
    if (state === "active") item.setAttribute("aria-current", "step");
    else item.removeAttribute("aria-current");
  }
}

/** Between two statuses, the bar creeps towards the end of the step, based on the step's usual duration. */
function paintBar() {
  const { from, to, seconds } = SHARES[step] ?? { from: 0, to: 0, seconds: 1 };
  const passed = (performance.now() - stepSince) / 1000;
  const likely = from + (to - from) * (1 - Math.exp(-1.6 * (passed / seconds)));
  painted = Math.max(painted, progress, likely);
  $("fill").style.transform = `scaleX(${painted / 100})`;
}

function showNotice(text) {
  if ($("notice").textContent !== text) $("notice").textContent = text;
}
