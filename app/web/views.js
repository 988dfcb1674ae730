/** Fills the scan view, which also shows a chosen item. */

import { addressOf, parameters } from "/web/address.js";
import { NO_WASTE_TAG, showAdvice } from "/web/advice.js";
import { readItem } from "/web/client.js";
import { findCorrection } from "/web/corrections.js";
import { clearEarlyAdvice, showEarlyAdvice } from "/web/early.js";
import { $, capitalized, characterPicture, fillList } from "/web/elements.js";
import { isNotice, showEmergency } from "/web/emergency.js";
import { language, texts } from "/web/texts.js";

const UNKNOWN = "미분류";
const UNSURE_TAG = "판단_어려움";

/** Empties the scan view. `thumbnail` is a data URL, if there is one. */
export function clearScan(thumbnail) {
  clearEarlyAdvice();
  for (const id of ["recognised", "answer", "correction", "again", "search-again", "reward-box"]) $(id).hidden = true;
  for (const id of ["emergency", "warnings", "matched-case", "item-back", "guess", "corrected"]) $(id).hidden = true;
  for (const id of ["cancel", "waiting"]) $(id).hidden = false;
  $("scan-photo").hidden = !thumbnail;
  $("photo-missing").hidden = Boolean(thumbnail);
  if (thumbnail) $("scan-photo").src = thumbnail;
  $("scan").classList.toggle("without-photo", !thumbnail);
  $("scan").classList.remove("named");
  $("scan").dataset.state = "running";
}

/** Shows a running scan's partial result. */
export function showPartialResult(seen) {
  showThing(seen);
  if ($("emergency").hidden) showEmergency("emergency", seen);
  if ($("early-advice").hidden && showEarlyAdvice(seen, "correction")) {
    const announcement = `${texts.result.announceThing(nameOf(seen))}.`;
    $("live").textContent = [announcement, ...seen.warnings, ...seen.disposal_steps].join(" ");
  }
}

/** Shows what the model recognised, from a partial or a final result. */
function showThing(seen) {
  const thing = nameOf(seen);
  if ($("recognised").hidden) $("live").textContent = texts.result.announceThing(thing);
  const tags = seen.situation_tags.filter((tag) => ![NO_WASTE_TAG, UNSURE_TAG].includes(tag));
  const eyebrow = seen.classification.major_category === UNKNOWN ? "" : texts.result.seen;
  showHeading(eyebrow, thing, seen, tags);
}

function nameOf({ classification, situation_tags: tags, name, category }) {
  const { major_category: major, middle_category: middle, minor_category: minor } = classification;
  if (major === UNKNOWN) return tags.includes(NO_WASTE_TAG) ? texts.result.noWaste : texts.result.unknownThing;
  // The classification is always Korean.
  return name ?? (language === "ko" ? minor : null) ?? category ?? middle ?? major;
}

function showHeading(eyebrow, thing, { category }, tags) {
  $("eyebrow").textContent = eyebrow;
  $("thing").textContent = capitalized(thing);
  fillList("categories", category && category !== thing ? [capitalized(category)] : []);
  fillList("tags", tags.map(texts.result.tag));
  $("recognised").hidden = false;
  $("scan").classList.add("named");
}

/** Shows the result of a completed scan. */
export function showAnswer(result) {
  showThing(result);
  showEnd("done", result);
  showChosenItem();
  $("live").textContent = texts.result.announceDone(result.answer);
}

/** Links to the item that the user has chosen instead of the current scan's result, if there is one. */
async function showChosenItem() {
  const view = findCorrection(parameters().get("scan"));
  if (!view) return;
  const address = addressOf(view);
  const link = Object.assign($("corrected-link"), { href: address, textContent: texts.result.chosen });
  $("corrected").hidden = false;
  const advice = await readItem(view.item, { q: view.q ?? "" }).catch(() => null);
  if (advice && link.hash === address) link.textContent = texts.result.corrected(advice.name);
}

/** Empties the scan view, and shows that an item's advice is on its way. */
export function showLoadingItem(thumbnail) {
  clearScan(thumbnail);
  $("scan").dataset.state = "loading";
  $("scan-title").textContent = texts.result.loading;
  $("cancel").hidden = true;
}

/**
 * Shows the advice for an item that the user chose. `words` is the query if the item is only a guess for it. A case that
 * the search has matched comes before the steps.
 */
export function showItem(advice, words) {
  $("scan-title").textContent = capitalized(advice.name);
  showHeading(words ? texts.result.guess : texts.result.chosen, advice.name, advice, []);
  $("guess").hidden = !words;
  $("guess").textContent = words && texts.result.guessFor(words);
  $("live").textContent = `${$("scan-title").textContent}. ${$("guess").textContent}`;
  const { case: matched } = advice;
  showEnd("chosen", { ...advice, language, cases: advice.cases.filter(({ when }) => when !== matched?.when) });
  $("matched-case").hidden = !matched || isNotice(advice, matched);
  $("matched-when").textContent = matched?.when ?? "";
  $("matched-then").textContent = matched?.then ?? "";
  $("item-back").hidden = !parameters().get("scan");
  $("item-back").href = addressOf();
}

function showEnd(state, advice) {
  clearEarlyAdvice();
  $("scan").dataset.state = state;
  showAdvice(advice);
  $(parameters().get("scan") ? "again" : "search-again").hidden = false;
  // A hidden button loses the focus, which would send keyboard users back to the top of the page.
  if (document.activeElement === $("cancel")) $("again").focus({ preventScroll: true });
  for (const id of ["waiting", "cancel"]) $(id).hidden = true;
}

/** Shows a result's reward, unless there is none. A scan without a rule cannot earn one. */
export function showReward({ rule, reward: { status, character } }) {
  $("reward-box").hidden = status === "none" || !rule;
  $("reward").textContent = texts.rewards[status](character?.name);
  $("reward-dialog").textContent = character?.dialog ?? "";
  $("reward-picture").replaceChildren(...(character ? [characterPicture(character.code)] : []));
}
