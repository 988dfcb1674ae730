/** The page's texts in English, translated by a language model. ko.js has the same keys and explains them. */

/** The texts of index.html, by the keys in its `data-` attributes. */
export const page = {
  title: "Eco² · How to dispose of it in Korea",
  brand: "Eco²",
  otherLanguage: "한국어",
  heading: "How do I throw this away?",
  tagline: "Take one photo and get the steps for disposal in Korea.",
  erased: "Your data has been erased.",
  recent: "Your scans",
  choose: "Choose a photo",
  dropHint: "You can also drop or paste it here",
  formats: "JPEG, PNG, WebP, HEIC and more · up to 10 MB",
  preparing: "Preparing the photo…",
  change: "Change",
  camera: "Take a photo",
  question: "Your question",
  optional: "optional",
  exampleQuestion: "Do I have to remove the label?",
  submit: "Show me how",
  browse: "Search by name instead",
  privacy: "Location data is removed from your photo. The photo is used only for this scan and deleted within an hour.",
  scope: "The advice is for South Korea. A language model wrote and translated it.",
  searchTitle: "Find an item",
  query: "Name of the item",
  exampleQuery: "For example: frying pan",
  yourPhoto: "Your photo",
  progress: "Progress",
  stageScan: "Look",
  stageAnalyze: "Match",
  stageAnswer: "Advise",
  stageComplete: "Done",
  category: "Category",
  tags: "Condition in the photo",
  untranslated: "Part of this answer has no translation, so it is in Korean.",
  warnings: "Take care",
  how: "How to dispose of it",
  caution: "Check this first",
  cases: "Special cases",
  local: "What differs by district",
  sources: "Sources",
  searchAll: "Search",
  backToScan: "Back to your scan",
  undo: "Undo",
  similar: "Did you mean one of these?",
  materials: "Choose by material or kind",
  categoryItems: "Items in this category",
  again: "Scan another photo",
  searchAgain: "Search for another item",
  cancel: "Back to the start",
  me: "My history",
  retry: "Try again",
  myScans: "Scanned items",
  myCharacters: "Characters",
  erase: "Erase my data",
};

export const steps = {
  loading: "Checking the progress",
  waiting: "Waiting to send the photo",
  uploading: "Sending the photo",
  pending: "Photo received",
  scan: "Identifying the item",
  analyze: "Finding the right rule",
  answer: "Writing the steps",
  complete: "Done",
};

/** The text of a step that is not listed above. */
export const otherStep = "Working on your photo";

export const stageStates = { done: "done", active: "in progress", waiting: "waiting" };

export const notices = {
  offline: "The connection was lost. Reconnecting automatically.",
  slowUpload: "Sending is taking longer than usual. Keep this tab open until the photo has been sent.",
  slow: "This is taking longer than usual. You can open this address again later to continue.",
};

export const photo = {
  kind: "Only photos such as JPEG, PNG, WebP or HEIC files can be used.",
  tooLarge: "The photo is larger than 10 MB. Choose a smaller one.",
  unprepared: "The photo could not be prepared. Choose it again, or choose a smaller one.",
  previewAlt: (name) => `Chosen photo: ${name}`,
  chosen: (name) => `Photo chosen: ${name}`,
};

export const recent = {
  sending: { title: "Sending your photo", action: "Show the progress" },
  unsent: { title: "Sending did not finish", action: "Try again" },
  refused: { title: "The photo was not accepted", action: "Show why" },
  sent: { title: "Your photo was sent", action: "Show the result" },
  seen: { title: "Your last scan", action: "Show it again" },
};

const later = (seconds) => (seconds > 0 ? `in ${duration(seconds)}` : "in a moment");

export const failures = {
  badPhoto: {
    title: "The photo cannot be read",
    text: () => "The file is damaged or incomplete. Choose another photo.",
  },
  unknownFormat: {
    title: "The photo cannot be read",
    text: () => "The file is not a photo in a supported format. Choose a JPEG, PNG, WebP or HEIC photo.",
  },
  emptyPhoto: {
    title: "The photo cannot be read",
    text: () => "The file is empty. Choose another photo.",
  },
  tooManyPixels: {
    title: "The photo is too large",
    text: () => "The photo has too many pixels. Scale it down, or choose another photo.",
  },
  badRequest: {
    title: "The request cannot be processed",
    text: () => "Something is wrong with what was sent. Try another photo.",
  },
  signedOut: {
    title: "You need to sign in",
    text: () => "You are not signed in, or your session has expired. Sign in and try again.",
    retry: "Try again",
  },
  tooLarge: {
    title: "The photo is too large",
    text: () => "The limit is 10 MB. Choose a smaller photo.",
  },
  tooMany: {
    title: "The service is busy",
    text: (seconds) => `Try again ${later(seconds)}. Your photo is still selected.`,
    retry: "Try again",
  },
  tooManyOpen: {
    title: "Your earlier photos are still being scanned",
    text: (seconds) => `Try again ${later(seconds)}. Your photo is still selected.`,
    retry: "Try again",
  },
  tooManyToday: {
    title: "You have used all of today's scans",
    text: (seconds) => `You can scan again ${later(seconds)}.`,
  },
  serverDown: {
    title: "The server has a problem",
    text: (seconds) => `Try again ${later(seconds)}. Your photo is still selected.`,
    retry: "Try again",
  },
  unreachable: {
    title: "Cannot connect",
    text: () => "Check your internet connection and try again. Your photo is still selected.",
    retry: "Try again",
  },
  tooSlow: {
    title: "Sending took too long",
    text: () => "The photo could not be sent within a minute. Try again with a better connection, or choose a smaller photo.",
    retry: "Try again",
  },
  expired: {
    title: "This result has expired",
    text: () => "Results are kept for one hour. Upload the photo again.",
    retry: "Send the same photo again",
  },
  interrupted: {
    title: "Sending was interrupted",
    text: () => "The browser could not keep the photo. Choose it again.",
  },
  erased: {
    title: "Your data has been erased",
    text: () => "Scans from before the erasure can no longer be opened.",
  },
  timedOut: {
    title: "There is no answer yet",
    text: () => "The scan has not finished. You can keep waiting, or send the photo again.",
    retry: "Send the same photo again",
    look: "Keep waiting",
  },
  failed: {
    title: "No answer was found",
    text: () => "Something went wrong while the photo was analyzed. Try again.",
    retry: "Try again",
  },
  unknownItem: {
    title: "There is no such item",
    text: () => "The address is wrong. Search for the item by name from the start page.",
  },
  noAdvice: {
    title: "The advice could not be loaded",
    text: () => "Check your internet connection and try again.",
    look: "Try again",
  },
  rejected: {
    title: "No answer was found",
    text: () => "This photo cannot be analyzed. Try another photo.",
  },
};

export const restart = (hasPhoto) => (hasPhoto ? "Choose another photo" : "Choose a photo");

export const result = {
  unknownThing: "I am not sure what this is",
  noWaste: "No waste in this photo",
  seen: "This looks like",
  chosen: "Your choice",
  corrected: (name) => `Your choice: ${name}`,
  guess: "Only a guess",
  guessFor: (words) => `This is a guess for “${words}”. Check that it is your item before you follow the steps.`,
  loading: "Loading the advice",
  emergency: "Safety first",
  wrong: "Is it something else?",
  maybe: "Which of these is it?",
  tag: (tag) => tags[tag] ?? tag,
  checked: (day) => `checked ${date(day)}`,
  elapsed: (seconds) => duration(seconds),
  source: (rule) => `Rule and sources: ${rule}`,
  announceThing: (thing) => `In the photo: ${thing}`,
  announceDone: (answer) => `The answer is ready. ${answer}`,
};

export const rewards = {
  pending: () => "Checking your reward…",
  granted: (name) => `You met a new character: ${name}`,
  owned: (name) => `You already have this character: ${name}`,
  none: () => "",
};

export const search = {
  loading: "Searching…",
  found: (count) => counted(count, "result"),
  truncated: (shown, total) => `The first ${shown} of ${total} results`,
  noCategories: "The categories could not be loaded.",
  inexact: "No item has exactly this name.",
  none: "No item matches. Try another name, or choose a category.",
};

export const me = {
  loading: "Loading your history…",
  none: "Nothing here yet. Your scans will appear here.",
  scans: (count) => `You have made ${counted(count, "scan")}.`,
  characters: (count) => `You have met ${counted(count, "character")}.`,
  category: (name, count) => `${name === "미분류" ? "unidentified" : name} × ${count}`,
  visit: (time) => `Last visit: ${date(time)}`,
  confirmErase: "Erase all your scans and characters? This cannot be undone.",
  erasing: "Erasing your data…",
  notErased: (reason) =>
    `${reason}. Some data may remain, so erase it again under “My history”. When you next open this page, it tries again and also erases any newer scans.`,
};

/** The API's situation tags, which are Korean identifiers. */
const tags = {
  내용물_남음: "contents left",
  내용물_비움: "emptied",
  음식물_묻음: "food residue",
  기름때_있음: "greasy",
  헹굼_필요: "needs rinsing",
  깨끗이_헹굼: "rinsed",
  물기_있음: "wet surface",
  이물질_있음: "foreign matter",
  심하게_오염됨: "very dirty",
  라벨_있음: "label on",
  라벨_제거됨: "label removed",
  뚜껑_있음: "cap on",
  뚜껑_없음: "no cap",
  뚜껑_다른재질: "cap of another material",
  테이프_있음: "tape on",
  송장_있음: "shipping label on",
  펌프_있음: "has a pump",
  빨대_있음: "has a straw",
  투명함: "clear",
  색깔_있음: "colored",
  코팅됨: "coated",
  은박_있음: "foil lining",
  복합재질: "composite material",
  금속부품_있음: "metal parts",
  고무_실리콘: "rubber or silicone",
  재질_불분명: "material unclear",
  깨짐: "broken",
  날카로움: "sharp",
  찢어짐: "torn",
  찌그러짐: "crushed",
  접거나_펼침: "folded or flattened",
  녹슮: "rusty",
  낡고_해짐: "worn out",
  젖음: "soaked",
  배달용기: "takeout container",
  컵라면용기: "instant noodle cup",
  일회용컵: "disposable cup",
  피자상자: "pizza box",
  택배상자: "parcel box",
  아이스팩: "ice pack",
  완충포장재: "cushioning",
  식품포장랩: "food wrap",
  흰색_스티로폼: "white foam",
  색깔_스티로폼: "colored foam",
  과일망: "fruit net",
  건축용_단열재: "building insulation",
  가전_완충재: "appliance packaging",
  배터리_내장: "built-in battery",
  배터리_부풀음: "swollen battery",
  건전지_들어있음: "batteries inside",
  가스_남음: "gas left",
  약품_남음: "chemicals left",
  수은_함유: "contains mercury",
  개인정보_저장: "stores personal data",
  전선_있음: "has a cable",
  냉매_있음: "contains refrigerant",
  형광등: "fluorescent lamp",
  LED_조명: "LED lamp",
  백열전구: "incandescent bulb",
  조명_깨짐: "broken lamp",
  안정기_일체형: "built-in ballast",
  여러_개: "several things",
  같은_품목_묶음: "bundle of one item",
  세트_구성품: "part of a set",
  짝_있음: "a pair",
  짝_없음: "not a pair",
  여러_재질_섞임: "mixed materials",
  봉투에_담김: "in a bag",
  봉투보다_큼: "larger than a bag",
  분해_가능: "can be taken apart",
  분해_어려움: "hard to take apart",
  목재_있음: "contains wood",
  공사_잔재: "building debris",
  양이_많음: "large amount",
  사진_흐림: "blurred photo",
  일부만_보임: "partly visible",
  물건_안보임: "nothing visible",
  쓰레기_아님: "no waste",
  판단_어려움: "hard to tell",
  용도_불분명: "purpose unclear",
};

function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

function date(time) {
  return new Date(time).toLocaleDateString("en-US", { dateStyle: "long" });
}

function duration(seconds) {
  const minutes = Math.floor(seconds / 60);
  if (minutes >= 60) return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
  return minutes > 0 ? `${minutes} min ${seconds % 60} s` : `${seconds} s`;
}
