"""How waste is thrown away in Korea: one JSON file a category, checked and loaded once, at import.

The files are written from general knowledge of the household rules. Municipalities differ in details, and each file
says in which.
"""

import json
from pathlib import Path
from typing import Annotated, Any

from pydantic import BaseModel, ConfigDict, Field

RECYCLABLE = "재활용폐기물"
UNKNOWN = "미분류"

MAJOR_CATEGORIES = (
    RECYCLABLE,
    "일반종량제폐기물",
    "불연성종량제폐기물",
    "음식물류폐기물",
    "대형폐기물",
    "공사장생활폐기물",
    "생활계유해폐기물",
    UNKNOWN,
)

RECYCLABLE_MIDDLE_CATEGORIES = (
    "종이",
    "종이팩",
    "무색페트병",
    "플라스틱류",
    "비닐류",
    "발포합성수지",
    "유리병",
    "금속류",
    "의류및원단",
    "전지",
    "조명제품",
    "전기전자제품",
)
"""Only recyclable waste has middle categories."""

NO_WASTE_TAG = "쓰레기_아님"
UNSURE_TAG = "판단_어려움"

SITUATION_TAGS = (
    # 내용물과 오염
    "내용물_남음",
    "내용물_비움",
    "음식물_묻음",
    "기름때_있음",
    "헹굼_필요",
    "깨끗이_헹굼",
    "물기_있음",
    "이물질_있음",
    "심하게_오염됨",
    # 라벨과 뚜껑
    "라벨_있음",
    "라벨_제거됨",
    "뚜껑_있음",
    "뚜껑_없음",
    "뚜껑_다른재질",
    "테이프_있음",
    "송장_있음",
    "펌프_있음",
    "빨대_있음",
    # 재질
    "투명함",
    "색깔_있음",
    "코팅됨",
    "은박_있음",
    "복합재질",
    "금속부품_있음",
    "고무_실리콘",
    "재질_불분명",
    # 파손과 상태
    "깨짐",
    "날카로움",
    "찢어짐",
    "찌그러짐",
    "접거나_펼침",
    "녹슮",
    "낡고_해짐",
    "젖음",
    # 배달과 포장
    "배달용기",
    "컵라면용기",
    "일회용컵",
    "피자상자",
    "택배상자",
    "아이스팩",
    "완충포장재",
    "식품포장랩",
    # 스티로폼
    "흰색_스티로폼",
    "색깔_스티로폼",
    "과일망",
    "건축용_단열재",
    "가전_완충재",
    # 위험물과 전기
    "배터리_내장",
    "배터리_부풀음",
    "건전지_들어있음",
    "가스_남음",
    "약품_남음",
    "수은_함유",
    "개인정보_저장",
    "전선_있음",
    "냉매_있음",
    # 조명
    "형광등",
    "LED_조명",
    "백열전구",
    "조명_깨짐",
    "안정기_일체형",
    # 여러 개와 세트
    "여러_개",
    "같은_품목_묶음",
    "세트_구성품",
    "짝_있음",
    "짝_없음",
    # 혼합과 대형
    "여러_재질_섞임",
    "봉투에_담김",
    "봉투보다_큼",
    "분해_가능",
    "분해_어려움",
    "목재_있음",
    "공사_잔재",
    "양이_많음",
    # 판단 어려움
    "사진_흐림",
    "일부만_보임",
    "물건_안보임",
    NO_WASTE_TAG,
    UNSURE_TAG,
    "용도_불분명",
)
"""What a photo shows beside the thing itself. The rules give advice for many of them."""

Text = Annotated[str, Field(min_length=1)]
Texts = Annotated[list[Text], Field(min_length=1)]


class Rule(BaseModel):
    """How one category is thrown away. The keys are Korean, because the answering model reads the file as it is."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: Text = Field(alias="이름", description="What people call it.")
    description: Text = Field(alias="설명", description="What belongs to it, in one or two sentences.")
    items: Texts = Field(alias="대상_품목")
    steps: Annotated[list[Text], Field(min_length=2, max_length=10)] = Field(
        alias="배출방법_공통", description="The steps that hold for all of its items, in their order."
    )
    steps_by_item: dict[Text, Texts] = Field(alias="배출방법_세부", description="More steps for single items.")
    advice_by_tag: dict[Text, Text] = Field(
        alias="상황별_안내", description="What a situation tag (``SITUATION_TAGS``) changes."
    )
    not_these: dict[Text, Text] = Field(
        alias="배출불가_품목", description="Items that are often taken for this category, and where they go instead."
    )
    ask_locally: Texts = Field(alias="지역_확인", description="What differs between municipalities.")


RULE_NAMES = (
    *(f"{RECYCLABLE}_{middle}" for middle in RECYCLABLE_MIDDLE_CATEGORIES),
    *(major for major in MAJOR_CATEGORIES if major not in (RECYCLABLE, UNKNOWN)),
)
"""The names of the rules, which are their files' names without ``.json``."""


def rule_name(major_category: str, middle_category: str | None) -> str:
    """The name that the category's rule has, if there is one."""
    return f"{RECYCLABLE}_{middle_category}" if major_category == RECYCLABLE else major_category


def find(major_category: str, middle_category: str | None) -> dict[str, Any] | None:
    """The rule for a category, as it stands in its file (``Rule`` has the keys); None if there is none.

    The dict is shared between callers: do not change it.
    """
    return _RULES.get(rule_name(major_category, middle_category))


def _load(name: str) -> dict[str, Any]:
    text = (Path(__file__).parent / f"{name}.json").read_text(encoding="utf-8")
    rule: dict[str, Any] = json.loads(text)
    Rule.model_validate(rule)
    return rule


_RULES = {name: _load(name) for name in RULE_NAMES}
