/** The page's language, and its texts in that language. */

import * as en from "/web/en.js";
import * as ko from "/web/ko.js";

const LANGUAGES = { ko, en };
const CHOICE = "eco2.language";
const ATTRIBUTES = ["alt", "aria-label", "placeholder"];

/** "ko" or "en". Importers see the current values of both variables. */
export let language;
export let texts;

/** Returns the language that is not in use. */
export function otherLanguage() {
  return language === "ko" ? "en" : "ko";
}

/** Switches to the other language and remembers the choice. */
export function switchLanguage() {
  use(otherLanguage());
  try {
    localStorage.setItem(CHOICE, language);
  } catch {
    // Without storage, the choice lasts until the next reload.
  }
}

/** Returns the stored choice, or else the browser's first supported language, or else English. */
function preferred() {
  const wanted = [storedChoice(), ...navigator.languages.map((tag) => tag.toLowerCase().split("-")[0])];
  return wanted.find((one) => Object.keys(LANGUAGES).includes(one)) ?? "en";
}

function storedChoice() {
  try {
    return localStorage.getItem(CHOICE);
  } catch {
    return null;
  }
}

function use(chosen) {
  language = chosen;
  texts = LANGUAGES[chosen];
  document.documentElement.lang = chosen;
  document.getElementById("language").lang = otherLanguage();
  for (const element of document.querySelectorAll("[data-text]")) element.textContent = texts.page[element.dataset.text];
  for (const name of ATTRIBUTES) {
    for (const element of document.querySelectorAll(`[data-${name}]`)) {
      element.setAttribute(name, texts.page[element.getAttribute(`data-${name}`)]);
    }
  }
}

use(preferred());
