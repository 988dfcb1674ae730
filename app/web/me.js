/** The user's history, which is loaded only while its section is open. */

import { Failure, pause, readMe } from "/web/client.js";
import { $, characterPicture, element, fillList } from "/web/elements.js";
import { user } from "/web/storage.js";
import { texts } from "/web/texts.js";

const TRIES = 5;
const TRY_MS = 1_000;

/** The number of the latest request. Responses to earlier ones are ignored. */
let newest = 0;

/** Reloads the history if it is open. `expected` is a character that was just granted, which may be stored late. */
export async function showMe(expected) {
  if (!$("me").open) return;
  newest += 1;
  const request = newest;
  if ($("me-found").hidden) $("me-summary").textContent = texts.me.loading;
  for (let tries = 1; tries <= TRIES; tries += 1) {
    const answer = await readMe(user()).catch((failure) => failure);
    if (request !== newest) return;
    const failed = answer instanceof Failure;
    $("me-retry").hidden = !failed;
    $("me-found").hidden = failed;
    if (failed) return void ($("me-summary").textContent = texts.failures[answer.kind].title);
    fill(answer);
    if (!expected || answer.characters.some(({ code, name }) => code === expected.code || name === expected.name)) return;
    await pause(TRY_MS);
  }
}

function fill({ scans, characters, last_visit: visit }) {
  const count = scans.reduce((sum, category) => sum + category.count, 0);
  const known = [count && texts.me.scans(count), characters.length && texts.me.characters(characters.length)];
  $("me-summary").textContent = known.filter(Boolean).join(" ") || texts.me.none;
  fillList(
    "me-scans",
    scans.map((one) => texts.me.category(one.category ?? one.middle_category ?? one.major_category, one.count)),
  );
  fillList("me-characters", characters.map(characterCard));
  $("me-visit").textContent = visit ? texts.me.visit(visit) : "";
}

function characterCard({ code, name, type, dialog }) {
  return [characterPicture(code), element("strong", name), element("span", type), element("q", dialog)];
}
