/** Shows the steps for an emergency, which come before everything else in a view. */

import { $, capitalized, fillSection } from "/web/elements.js";

/** Fills the box with the id `box`, or hides it if `advice` is null or not for an emergency. */
export function showEmergency(box, advice) {
  const { category = "", disposal_steps: steps = [], language = "" } = advice?.emergency ? advice : {};
  $(box).lang = language;
  $(`${box}-title`).textContent = capitalized(category);
  fillSection(box, `${box}-steps`, steps);
}
