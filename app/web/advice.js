/** Shows the advice of a scan or of a chosen item: warnings, steps, cases, the rule's sources and other guesses. */

import { addressOf, guessedWords, parameters } from "/web/address.js";
import { readRule } from "/web/client.js";
import { findCorrection } from "/web/corrections.js";
import { $, element, fillList, fillSection, itemLink } from "/web/elements.js";
import { isNotice, showEmergency, splitSteps } from "/web/emergency.js";
import { texts } from "/web/texts.js";
import { markLanguages } from "/web/untranslated.js";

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
  $("answer-text").textContent = answer;
  $("advice-notice").textContent = advice.notice ?? "";
  fillSection("warnings", "warning-list", warnings);
  fillSection("how", "how-steps", splitSteps(advice).disposal);
  // Without a rule, the insufficiencies only repeat the answer.
  fillSection("caution", "caution-list", rule ? insufficiencies : []);
  const others = cases.filter((entry) => !isNotice(advice, entry));
  fillSection("cases", "case-list", others.map(({ when, then }) => [element("strong", when), element("span", then)]));
  $("untranslated").hidden = !markLanguages(FROM_SERVER, advice);
  showCorrection(advice);
  for (const id of ["answer", "correction"]) $(id).hidden = false;
  showRule(advice);
}

/** Returns whether the model is unsure, and asks the user to choose among its guesses. */
function isQuestion({ rule, guesses = [], situation_tags: tags = [] }) {
  return !rule && guesses.length > 0 && !tags.includes(NO_WASTE_TAG);
}

function showCorrection(advice) {
  const { guesses = [] } = advice;
  const asks = isQuestion(advice) && !findCorrection(parameters().get("scan"));
  $("correction-title").textContent = asks ? texts.result.maybe : texts.result.wrong;
  $("correction").className = asks ? "card" : "compact";
  $("guesses").classList.toggle("items", asks);
  fillList("guesses", (isQuestion(advice) ? guesses : guesses.slice(0, ALTERNATIVES)).map(itemLink));
  $("correct").href = addressOf({ search: guessedWords() });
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
