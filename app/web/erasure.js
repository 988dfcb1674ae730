/**
 * Erases the user on the server, and then everything that this browser's tabs know about them.
 *
 * The request is stored until the server confirms it. Every open tab and every later page load repeats it, so neither a
 * reload nor a closed tab can leave it half done.
 */

import { Failure, eraseMe } from "/web/client.js";
import { $ } from "/web/elements.js";
import { clearForm } from "/web/form.js";
import { eraseEntry } from "/web/history.js";
import { KEPT_MS, forgetScans } from "/web/scans.js";
import { ERASING, erasedAt, isErasureRequested, recordErasure, requestErasure, user } from "/web/storage.js";
import { texts } from "/web/texts.js";
import { uploads } from "/web/uploads.js";

const erasedBeforeLoad = erasedAt();

/** Whether this tab is erasing the user. It opens no view until that ends. */
export let isErasing = false;
/** Why the last attempt has failed, as a key of `texts.failures`, or null. */
let failureKind = null;

/** Returns whether an erasure is so recent that it, and not their age, explains missing scans. */
export function wasRecentlyErased() {
  return Date.now() - erasedAt() < KEPT_MS;
}

/** Resumes an unfinished erasure, and handles new ones. Calls `showView` when a failure makes the views visible again. */
export function listenToErasures(showView) {
  const catchUp = (mayResume) => {
    if (isErasing) return;
    if (erasedAt() > erasedBeforeLoad) startAfresh();
    else if (mayResume && isErasureRequested()) erase(showView);
  };
  $("erase").addEventListener("click", () => {
    if (!confirm(texts.me.confirmErase)) return;
    requestErasure();
    erase(showView);
  });
  // Another tab may erase the user, also while this page waits in the browser's back/forward cache.
  addEventListener("storage", ({ key }) => catchUp(key === ERASING));
  addEventListener("pageshow", ({ persisted }) => catchUp(persisted));
  catchUp(true);
}

/** Shows that an erasure is running or has failed, in the page's language. */
export function showErasureStatus() {
  const warning = failureKind ? texts.me.notErased(texts.failures[failureKind].title) : "";
  $("erasure-status").textContent = isErasing ? texts.me.erasing : warning;
  document.body.classList.toggle("erasing", isErasing);
}

async function erase(showView) {
  const erased = user();
  isErasing = true;
  showErasureStatus();
  // A scan that the server accepts after the erasure would survive it, under an id that the page no longer has.
  await Promise.all(uploads.values());
  const answer = await eraseMe(erased).catch((failure) => failure);
  // If another tab was faster, the stored id may already be that of a new user.
  if (erasedAt() > erasedBeforeLoad) return startAfresh();
  if (answer instanceof Failure) {
    isErasing = false;
    failureKind = answer.kind;
    showErasureStatus();
    return showView();
  }
  recordErasure();
  startAfresh();
}

/** Reloads the page, because only that is certain to empty every element and variable. */
function startAfresh() {
  isErasing = true;
  showErasureStatus();
  forgetScans();
  // Some browsers keep a form's values across a reload.
  clearForm();
  eraseEntry();
  location.reload();
}
