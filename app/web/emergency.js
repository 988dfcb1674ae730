/** Shows the safety steps of an emergency, which come before everything else in a view. The disposal advice follows. */

import { $, fillSection } from "/web/elements.js";
import { texts } from "/web/texts.js";
import { markLanguages } from "/web/untranslated.js";

/** Returns the advice's steps as `{ safety, disposal }`. In earlier releases, an emergency had only safety steps. */
export function splitSteps(advice) {
  const steps = advice?.disposal_steps ?? [];
  const safety = advice?.emergency ? (advice.safety_steps ?? steps) : [];
  return { safety, disposal: steps.slice(safety.length) };
}

/** Returns whether the advice or the match already gives this case as a safety step or a warning. */
export function isNotice(advice, { when, then }) {
  // A notice joins both parts, and makes the first letter of the second one lowercase.
  const givesCase = (text) => text.startsWith(when) && text.endsWith(then.slice(1));
  return [...splitSteps(advice).safety, ...(advice.warnings ?? [])].some(givesCase);
}

/** Fills the box with the id `box`, or hides it if `advice` is null or not for an emergency. */
export function showEmergency(box, advice) {
  $(`${box}-title`).textContent = texts.result.emergency;
  fillSection(box, `${box}-steps`, splitSteps(advice).safety);
  markLanguages([`${box}-steps`], advice);
}
