/** Shows the advice of a scan or of a chosen item: warnings, steps, cases, the rule's sources and other guesses. */

import { addressOf } from "/web/address.js";
import { readItem, readRule } from "/web/client.js";
import { $, element, fillList, fillSection, itemLink } from "/web/elements.js";
import { isNotice, showEmergency, splitSteps } from "/web/emergency.js";
import { language, texts } from "/web/texts.js";

/** The elements that show the server's texts, which may be in another language than the page. */
const FROM_SERVER = ["answer-text", "warning-list", "how-steps", "caution-list", "case-list", "advice-notice"];

export const NO_WASTE_TAG = "쓰레기_아님";

/** More alternatives would push the steps off a phone's first screen. */
const ALTERNATIVES = 3;

/** The advice on screen. A rule that arrives for earlier advice is ignored. */
let shown = null;

/** Shows a scan's result or an item's advice. The results of earlier releases lack some of the fields. */
export function showAdvice(advice) {
  shown = advice;
  const { rule, warnings = [], insufficiencies = [] } = advice;
  // The answer and the cases of a question only repeat its choices.
  const { answer = "", cases = [] } = isQuestion(advice) ? {} : advice;
  showEmergency("emergency", advice);
  for (const id of FROM_SERVER) $(id).lang = advice.language;
  $("untranslated").hidden = advice.language === language;
  $("answer-text").textContent = answer;
  $("advice-notice").textContent = advice.notice ?? "";
  fillSection("warnings", "warning-list", warnings);
  fillSection("how", "how-steps", splitSteps(advice).disposal);
  // Without a rule, the insufficiencies only repeat the answer.
  fillSection("caution", "caution-list", rule ? insufficiencies : []);
  const others = cases.filter((entry) => !isNotice(advice, entry));
  fillSection("cases", "case-list", others.map(({ when, then }) => [element("strong", when), element("span", then)]));
  showCorrection(advice);
  for (const id of ["answer", "correction"]) $(id).hidden = false;
  showRule(advice);
}

/**
 * Returns a result in the page's language, as far as possible. After a switch of language, the item's advice replaces
 * the model's wording. A result without an item, or with other steps or more warnings than its item, keeps its language.
 */
export async function translated(result) {
  const original = { language: "ko", ...result };
  if (original.language === language) return original;
  const wanted = language;
  const read = (item, query) => readItem(item, query).catch(() => null);
  const [advice, usual, ...guesses] = await Promise.all([
    result.item && read(result.item),
    result.item && read(result.item, { language: original.language }),
    ...(result.guesses ?? []).map(async (guess) => ({ ...guess, ...(await read(guess.item)) })),
  ]);
  const isUsual = advice && usual?.disposal_steps.join() === result.disposal_steps.join();
  const losesNothing = isUsual && advice.warnings.length >= result.warnings.length && !result.insufficiencies.length;
  return losesNothing ? { ...result, ...advice, guesses, answer: "", language: wanted } : { ...original, guesses };
}

/** Returns whether the model is unsure, and asks the user to choose among its guesses. */
function isQuestion({ rule, guesses = [], situation_tags: tags = [] }) {
  return !rule && guesses.length > 0 && !tags.includes(NO_WASTE_TAG);
}

function showCorrection(advice) {
  const { guesses = [] } = advice;
  const asks = isQuestion(advice);
  $("correction-title").textContent = asks ? texts.result.maybe : texts.result.wrong;
  $("correction").className = asks ? "card" : "compact";
  $("guesses").classList.toggle("items", asks);
  fillList("guesses", (asks ? guesses : guesses.slice(0, ALTERNATIVES)).map(itemLink));
  $("correct").href = addressOf({ search: "" });
}

async function showRule(advice) {
  $("rule").hidden = true;
  const rule = advice.rule && (await readRule(advice.rule).catch(() => null));
  if (!rule || advice !== shown) return;
  $("source").textContent = texts.result.source(rule.category);
  $("rule-description").textContent = rule.description;
  fillSection("local", "local-list", rule.ask_locally);
  $("verification").textContent = rule.verification;
  fillList("source-list", rule.sources.map(sourceLink));
  $("rule").hidden = false;
}

function sourceLink({ title, url, checked }) {
  // A date without a time is read as UTC, which is still the previous day in America.
  return element("a", `${title} (${texts.result.checked(`${checked}T12:00`)})`, { href: url, target: "_blank" });
}
