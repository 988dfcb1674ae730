/** The start view's form: choosing, pasting or dropping a photo, and submitting it. */

import { $ } from "/web/elements.js";
import { prepare } from "/web/photo.js";
import { texts } from "/web/texts.js";

/**
 * The file that the user chose last, or null: `{ name, prepared, isPrepared, thumbnail, problem }`. `prepared` is the
 * promise of `prepare`, and the last two fields come from its result.
 */
let chosen = null;

/** Empties the form. */
export function clearForm() {
  chosen = null;
  $("form").reset();
  showChoice();
}

/** Calls `onSubmit({ photo, thumbnail, question })` for each submission. */
export function listenToForm(onSubmit) {
  for (const input of [$("photo"), $("camera")]) {
    input.addEventListener("change", () => takeFile(input));
    // The user may have chosen a file before this script loaded.
    takeFile(input);
  }
  $("form").addEventListener("submit", async (event) => {
    event.preventDefault();
    const submitted = chosen;
    const ready = await submitted?.prepared;
    // While a large photo is being prepared, the user can choose another one or leave the form.
    if (!ready?.photo || submitted !== chosen || $("start").hidden) return;
    onSubmit({ ...ready, question: $("question").value.trim() });
    // Otherwise Back would offer to send the same photo as a second scan.
    clearForm();
  });
  listenToPasteAndDrop();
}

/** Shows the chosen photo, or why it cannot be sent, in the page's language. */
export function showChoice() {
  const { name = "", isPrepared = false, thumbnail = null, problem = null } = chosen ?? {};
  const hasPhoto = Boolean(chosen) && !problem;
  $("photo-error").textContent = problem ? texts.photo[problem] : "";
  $("photo").setAttribute("aria-invalid", String(Boolean(problem)));
  $("drop").hidden = hasPhoto;
  $("preview").hidden = !hasPhoto;
  $("start").classList.toggle("with-preview", hasPhoto);
  $("submit").disabled = !hasPhoto;
  $("preview-name").textContent = name;
  $("preparing").hidden = isPrepared;
  $("preview-image").hidden = !thumbnail;
  $("preview-image").alt = texts.photo.previewAlt(name);
  if (thumbnail) $("preview-image").src = thumbnail;
  else $("preview-image").removeAttribute("src");
}

/** Empties the input, because it would not report a second choice of the file that it holds. */
function takeFile(input) {
  choose(input.files[0]);
  input.value = "";
}

function listenToPasteAndDrop() {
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

async function choose(file) {
  if (!file) return;
  const choice = { name: file.name, prepared: prepare(file).catch(() => ({ problem: "unprepared" })) };
  chosen = choice;
  showChoice();
  const { thumbnail, problem } = await choice.prepared;
  if (choice !== chosen) return;
  Object.assign(choice, { isPrepared: true, thumbnail, problem });
  showChoice();
  if (!problem) $("live").textContent = texts.photo.chosen(file.name);
}
