/** The page's texts in Korean. en.js has the same keys. */

/** The texts of index.html, by the keys in its `data-` attributes. The API reads them too: keep one per line. */
export const page = {
  title: "이코에코 · 사진으로 알아보는 분리배출",
  brand: "이코에코",
  otherLanguage: "English",
  heading: "이거, 어떻게 버리지?",
  tagline: "사진 한 장이면 버리는 방법을 차근차근 알려 드려요.",
  erased: "기록을 모두 지웠어요.",
  recent: "내가 올린 사진",
  choose: "사진 고르기",
  dropHint: "여기로 끌어다 놓거나 붙여넣어도 돼요",
  formats: "JPEG, PNG, WebP, HEIC 등 · 10MB까지",
  preparing: "사진을 준비하고 있어요…",
  change: "바꾸기",
  camera: "바로 찍기",
  question: "궁금한 점",
  optional: "선택",
  exampleQuestion: "예: 라벨도 떼야 하나요?",
  submit: "버리는 방법 알아보기",
  browse: "사진 없이 이름으로 찾기",
  privacy: "사진의 위치 정보는 지우고 분석에만 써요. 사진은 늦어도 한 시간 안에 지워져요.",
  scope: "대한민국 기준의 안내예요. 문장과 번역은 언어 모델이 작성했어요.",
  searchTitle: "이름으로 찾기",
  query: "물건 이름",
  exampleQuery: "예: 프라이팬",
  yourPhoto: "올린 사진",
  progress: "진행 상황",
  stageScan: "확인",
  stageAnalyze: "분석",
  stageAnswer: "배출방법",
  stageComplete: "완료",
  category: "분류",
  tags: "사진에서 보이는 상태",
  untranslated: "답변 중 번역이 없는 부분은 영어 그대로 보여 드려요.",
  warnings: "조심하세요",
  how: "이렇게 버려 주세요",
  caution: "한 번 더 확인해 주세요",
  cases: "이런 경우에는",
  local: "지역마다 다른 점",
  sources: "출처",
  searchAll: "검색",
  backToScan: "사진 결과로 돌아가기",
  undo: "선택 취소",
  similar: "혹시 이것을 찾으세요?",
  materials: "재질이나 종류로 찾기",
  categoryItems: "이 분류의 품목",
  again: "다른 사진 물어보기",
  searchAgain: "다른 물건 찾기",
  cancel: "처음으로",
  me: "내 기록",
  retry: "다시 시도",
  myScans: "물어본 물건",
  myCharacters: "만난 캐릭터",
  erase: "내 기록 모두 지우기",
};

export const steps = {
  loading: "어디까지 됐는지 확인하고 있어요",
  waiting: "잠시 기다렸다가 보낼게요",
  uploading: "사진을 보내고 있어요",
  pending: "사진을 받았어요",
  scan: "사진 속 물건을 확인하고 있어요",
  analyze: "어떤 규칙이 맞는지 찾고 있어요",
  answer: "버리는 방법을 정리하고 있어요",
  complete: "다 됐어요",
};

export const otherStep = "사진을 살펴보고 있어요";

export const stageStates = { done: "끝남", active: "진행 중", waiting: "대기" };

export const notices = {
  offline: "연결이 끊겼어요. 자동으로 다시 연결하고 있어요.",
  slowUpload: "보내는 데 평소보다 오래 걸리고 있어요. 사진을 다 보낼 때까지 이 탭을 열어 두세요.",
  slow: "평소보다 오래 걸리고 있어요. 이 주소를 다시 열면 이어서 볼 수 있어요.",
};

export const photo = {
  kind: "JPEG, PNG, WebP, HEIC 같은 사진 파일만 쓸 수 있어요.",
  tooLarge: "사진이 10MB보다 커요. 더 작은 사진을 골라 주세요.",
  unprepared: "사진을 준비하지 못했어요. 다시 고르거나 더 작은 사진을 골라 주세요.",
  previewAlt: (name) => `고른 사진: ${name}`,
  chosen: (name) => `사진을 골랐어요: ${name}`,
};

/** The start view's links to scans, by the scan's state. */
export const recent = {
  sending: { title: "사진을 보내고 있어요", action: "진행 상황 보기" },
  unsent: { title: "사진을 다 보내지 못했어요", action: "다시 시도" },
  refused: { title: "사진이 접수되지 않았어요", action: "이유 보기" },
  sent: { title: "사진을 보냈어요", action: "결과 보기" },
  seen: { title: "마지막으로 물어본 사진", action: "다시 보기" },
};

const later = (seconds) => (seconds > 0 ? `${duration(seconds)} 뒤에` : "잠시 뒤에");

/**
 * What failed and what to do. `text` takes the seconds from Retry-After, or 0. `retry` labels the button that resends
 * the photo, and is missing where that cannot help. `look` labels the button that opens the same address again.
 */
export const failures = {
  badPhoto: {
    title: "사진을 읽을 수 없어요",
    text: () => "파일이 손상되었거나 끝까지 저장되지 않았어요. 다른 사진을 골라 주세요.",
  },
  unknownFormat: {
    title: "사진을 읽을 수 없어요",
    text: () => "사진이 아니거나 지원하지 않는 형식이에요. JPEG, PNG, WebP, HEIC 사진으로 다시 골라 주세요.",
  },
  emptyPhoto: {
    title: "사진을 읽을 수 없어요",
    text: () => "파일이 비어 있어요. 다른 사진을 골라 주세요.",
  },
  tooManyPixels: {
    title: "사진이 너무 커요",
    text: () => "사진의 가로세로 픽셀 수가 너무 많아요. 크기를 줄이거나 다른 사진을 골라 주세요.",
  },
  badRequest: {
    title: "요청을 처리할 수 없어요",
    text: () => "보낸 내용에 문제가 있어요. 다른 사진으로 다시 해 주세요.",
  },
  signedOut: {
    title: "로그인이 필요해요",
    text: () => "로그인하지 않았거나 로그인이 만료되었어요. 로그인한 뒤에 다시 시도해 주세요.",
    retry: "다시 시도",
  },
  tooLarge: {
    title: "사진이 너무 커요",
    text: () => "10MB까지 보낼 수 있어요. 더 작은 사진을 골라 주세요.",
  },
  tooMany: {
    title: "지금은 이용하는 사람이 많아요",
    text: (seconds) => `${later(seconds)} 다시 시도해 주세요. 고른 사진은 그대로 있어요.`,
    retry: "다시 시도",
  },
  tooManyOpen: {
    title: "먼저 보낸 사진을 아직 보고 있어요",
    text: (seconds) => `${later(seconds)} 다시 시도해 주세요. 고른 사진은 그대로 있어요.`,
    retry: "다시 시도",
  },
  tooManyToday: {
    title: "하루에 물어볼 수 있는 횟수를 다 썼어요",
    text: (seconds) => `${later(seconds)} 다시 물어볼 수 있어요.`,
  },
  serverDown: {
    title: "서버에 문제가 생겼어요",
    text: (seconds) => `금방 돌아올게요. ${later(seconds)} 다시 시도해 주세요. 고른 사진은 그대로 있어요.`,
    retry: "다시 시도",
  },
  unreachable: {
    title: "연결할 수 없어요",
    text: () => "인터넷 연결을 확인하고 다시 시도해 주세요. 고른 사진은 그대로 있어요.",
    retry: "다시 시도",
  },
  tooSlow: {
    title: "사진을 보내는 데 너무 오래 걸렸어요",
    text: () => "1분 안에 사진을 다 보내지 못했어요. 연결이 더 좋은 곳에서 다시 시도하거나 더 작은 사진을 골라 주세요.",
    retry: "다시 시도",
  },
  expired: {
    title: "결과를 볼 수 있는 시간이 지났어요",
    text: () => "결과는 한 시간 동안만 보관해요. 사진을 다시 올려 주세요.",
    retry: "같은 사진 다시 보내기",
  },
  interrupted: {
    title: "사진을 보내다가 멈췄어요",
    text: () => "브라우저에 사진이 남아 있지 않아요. 사진을 다시 골라 주세요.",
  },
  erased: {
    title: "기록을 모두 지웠어요",
    text: () => "지우기 전에 물어본 결과는 더 이상 볼 수 없어요.",
  },
  timedOut: {
    title: "아직 답이 나오지 않았어요",
    text: () => "오래 기다렸지만 분석이 끝나지 않았어요. 더 기다리거나 사진을 다시 보낼 수 있어요.",
    retry: "같은 사진 다시 보내기",
    look: "계속 지켜보기",
  },
  failed: {
    title: "답을 찾지 못했어요",
    text: () => "사진을 분석하는 중에 문제가 생겼어요. 다시 시도해 주세요.",
    retry: "다시 시도",
  },
  unknownItem: {
    title: "찾을 수 없는 품목이에요",
    text: () => "주소가 잘못되었어요. 처음 화면에서 이름으로 다시 찾아 주세요.",
  },
  noAdvice: {
    title: "안내를 불러오지 못했어요",
    text: () => "인터넷 연결을 확인하고 다시 시도해 주세요.",
    look: "다시 시도",
  },
  rejected: {
    title: "답을 찾지 못했어요",
    text: () => "이 사진은 분석할 수 없어요. 다른 사진으로 시도해 주세요.",
  },
};

/** Labels the button that returns to the start. */
export const restart = (hasPhoto) => (hasPhoto ? "다른 사진 고르기" : "사진 고르기");

export const result = {
  unknownThing: "무엇인지 잘 모르겠어요",
  noWaste: "버릴 물건이 보이지 않아요",
  seen: "이렇게 보여요",
  chosen: "직접 고른 품목",
  corrected: (name) => `직접 고른 품목: ${name}`,
  guess: "추측한 품목",
  guessFor: (words) => `검색어 ‘${words}’에서 추측한 품목이에요. 버리려는 물건이 맞는지 먼저 확인해 주세요.`,
  loading: "안내를 불러오고 있어요",
  emergency: "안전이 먼저예요",
  wrong: "다른 물건인가요?",
  maybe: "이 중 어느 것인가요?",
  tag: (tag) => tag.replaceAll("_", " "),
  checked: (day) => `${date(day)} 확인`,
  elapsed: (seconds) => duration(seconds),
  source: (rule) => `근거: ${rule} 배출 규칙`,
  announceThing: (thing) => `사진 속 물건: ${thing}`,
  announceDone: (answer) => `버리는 방법이 나왔어요. ${answer}`,
};

export const rewards = {
  pending: () => "보상을 확인하고 있어요…",
  granted: (name) => `새 캐릭터를 만났어요: ${name}`,
  owned: (name) => `이미 함께하는 캐릭터예요: ${name}`,
  none: () => "",
};

export const search = {
  loading: "찾고 있어요…",
  found: (count) => `검색 결과 ${count}개`,
  truncated: (shown, total) => `검색 결과 ${total}개 중 ${shown}개`,
  noCategories: "분류 목록을 불러오지 못했어요.",
  inexact: "이름이 정확히 같은 품목은 없어요.",
  none: "찾는 품목이 없어요. 다른 이름이나 재질로 찾아보세요.",
};

export const me = {
  loading: "기록을 불러오고 있어요…",
  none: "아직 기록이 없어요. 사진을 올리면 여기에 쌓여요.",
  scans: (count) => `${count}번 물어봤어요.`,
  characters: (count) => `캐릭터 ${count}개를 만났어요.`,
  category: (name, count) => `${name} ${count}번`,
  visit: (time) => `마지막 방문: ${date(time)}`,
  confirmErase: "물어본 기록과 캐릭터를 모두 지울까요? 되돌릴 수 없어요.",
  erasing: "기록을 지우고 있어요…",
  notErased: (reason) =>
    `${reason}. 기록이 남아 있을 수 있으니 ‘내 기록’에서 다시 지워 주세요. 다음에 이 페이지를 열면 그사이에 생긴 기록까지 자동으로 다시 지워요.`,
};

function date(time) {
  return new Date(time).toLocaleDateString("ko-KR", { dateStyle: "long" });
}

function duration(seconds) {
  const minutes = Math.floor(seconds / 60);
  if (minutes >= 60) return `${Math.floor(minutes / 60)}시간 ${minutes % 60}분`;
  return minutes > 0 ? `${minutes}분 ${seconds % 60}초` : `${seconds}초`;
}
