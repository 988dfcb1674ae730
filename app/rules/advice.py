"""Lists and searches items, and gives the advice for an item or a scan, in Korean or English.

The functions return pydantic models, which can be serialized as they are. Ids and rule names are the same in both
languages.
"""

from collections.abc import Iterable, Sequence
from datetime import date
from functools import lru_cache
from operator import itemgetter

from pydantic import BaseModel, Field

from app.domain.languages import DEFAULT_LANGUAGE, Language, Text
from app.rules import rule_name
from app.rules.catalogue import CASES, ITEMS, METHODS, RULES, SOURCES, WARNINGS, Item, Method
from app.rules.identification import Identification, identify, list_reported_dangers
from app.rules.item_search import Match, find_matching_items, read_name
from app.rules.item_search.compounds import SPECIAL_RULES
from app.rules.item_search.effects import EFFECTS, Assessment, add_case, assess
from app.rules.item_search.names import group_by_key
from app.rules.item_search.phrases import choose_name

_LIKELY = 0.1
"""The probability from which a guess adds its warnings and its steps as a case."""

_IF_IT_IS = Text("{}인 경우", "If it is {}")
_IF_THEN = Text("{}에는 {}", "{}, {}")
_OR = Text(" 또는 ", " or ")
_LEAVE_INTACT = Text(
    "모양 그대로 둬요. 가스나 약품처럼 위험한 것이 들어 있으면 다음 단계 대신 주민센터에 문의해요.",
    "Leave it intact. If it holds anything dangerous, such as gas or a chemical, stop and ask your community center.",
)
_NOTICE = Text(
    "대한민국 기준의 안내이며 지역마다 다를 수 있어요. 문장과 번역은 언어 모델이 작성했어요.",
    "This advice is for South Korea, and districts differ. A language model wrote and translated it.",
)
_CHECKED = Text(
    "주요 배출 방법과 흔한 품목의 분류를 출처와 비교했어요. 품목별 세부 단계와 경고는 대부분 확인하지 않았어요.",
    "The main steps and the categories of common items were compared with the sources. Most details are unchecked.",
)
_UNCHECKED = Text("이 규칙은 출처와 비교하지 않았어요.", "This rule has not been checked against a source.")


class Guess(BaseModel):
    """An item that a photo may show."""

    item: str = Field(description="The item's id.")
    probability: float = Field(ge=0, le=1)


class ItemSummary(BaseModel):
    item: str = Field(description="The item's id.")
    name: str = Field(description="The item's display name. An exact match uses the name that the query gave it.")
    rule: str = Field(description="The identifier of the item's rule.")
    category: str = Field(description="Where the item goes. This is usually the rule's display name.")


class ConditionalAdvice(BaseModel):
    when: str = Field(description='The condition, such as "If it is broken".')
    then: str = Field(description="What to do in that case.")


class MatchedCase(ConditionalAdvice):
    index: int = Field(description="The number by which a request for the item chooses this case.")
    replaces_steps: bool = Field(description="Whether the item's own steps are unsafe or not enough in this case.")


class ItemMatch(ItemSummary):
    exact: bool = Field(description="False if the item is only a guess, because the query is not one of its names.")
    emergency: bool = Field(default=False, description="Whether the advice starts with safety steps to show at once.")
    warnings: list[str] = Field(description="The dangers of the item and of the query. Show them with its name.")
    case: MatchedCase | None = Field(description='The case that a word of the query, such as "leaking", refers to.')


class Advice(BaseModel):
    item: str | None = Field(description="The item's id, or null if the item was not identified.")
    name: str | None = Field(description="The item's display name, or null if the item was not identified.")
    rule: str | None = Field(description="The rule's identifier, or null if no rule applies.")
    category: str | None = Field(description="Where the thing goes. This is usually the rule's display name.")
    emergency: bool = Field(default=False, description="Whether there are `safety_steps`. Show them before all else.")
    safety_steps: list[str] = Field(default=[], description="The first `disposal_steps`, which get people to safety.")
    disposal_steps: list[str] = Field(description="The steps that apply to this thing, in order.")
    cases: list[ConditionalAdvice] = Field(description="Advice that applies only under a condition.")
    warnings: list[str] = Field(description="Dangers of the thing, or of what it may be.")
    notice: str = Field(description="Where the advice is valid, and who wrote it.")


class ItemAdvice(Advice):
    case: MatchedCase | None = Field(description="The most urgent case of the request, or null.")


class Citation(BaseModel):
    title: str = Field(description="The source's title.")
    url: str = Field(description="The source's URL.")
    checked: date = Field(description="When the rule was compared with the source.")


class RuleSummary(BaseModel):
    rule: str = Field(description="The rule's identifier.")
    category: str = Field(description="The rule's display name.")
    description: str = Field(description="What the rule covers.")
    disposal_steps: list[str] = Field(description="The steps for a thing of this category that is not a known item.")
    ask_locally: list[str] = Field(description="What differs between municipalities.")
    sources: list[Citation] = Field(description="The pages with which the rule was compared.")
    verification: str = Field(description="How far the rule was checked against its sources.")


def list_items(language: Language) -> list[ItemMatch]:
    """Returns all items, sorted by name."""
    items = sorted(ITEMS.values(), key=lambda item: item.label(language).casefold())
    return [_describe_match(Match(assess(item), exact=True), "", language) for item in items]


def search_items(query: str, language: Language = DEFAULT_LANGUAGE, limit: int | None = 20) -> list[ItemMatch]:
    """Returns the items that match a Korean or English query, best match first, with their names in ``language``."""
    matches = find_matching_items(read_name(query))[:limit]
    return [_describe_match(match, query if match.exact else "", language) for match in matches]


def summarize_item(item: str, language: Language) -> ItemSummary:
    """Returns an item's name and rule. Raises ``KeyError`` for an unknown id."""
    found = ITEMS[item]
    category = METHODS[found.method].category.to(language)
    return ItemSummary(item=item, name=found.label(language), rule=found.rule, category=category)


def get_category_name(major_category: str, middle_category: str | None, language: Language) -> str | None:
    """Returns the display name of the rule for these categories, or None if they have no rule."""
    rule = RULES.get(rule_name(major_category, middle_category))
    return rule.name.to(language) if rule else None


def describe_rule(rule: str, language: Language = DEFAULT_LANGUAGE) -> RuleSummary:
    """Returns a rule's description, regional differences and sources. Raises ``KeyError`` for an unknown rule."""
    entry = RULES[rule]
    sources = [SOURCES[source] for source in entry.sources]
    return RuleSummary(
        rule=rule,
        category=entry.name.to(language),
        description=entry.description.to(language),
        disposal_steps=list_disposal_steps(METHODS[entry.default_method], language),
        ask_locally=[text.to(language) for text in entry.ask_locally],
        sources=[Citation(title=page.title.to(language), url=page.url, checked=page.checked) for page in sources],
        verification=(_CHECKED if sources else _UNCHECKED).to(language),
    )


def advice_for_query(item: str, query: str, language: Language = DEFAULT_LANGUAGE) -> ItemAdvice:
    """Returns the advice that the item's match in ``search_items`` summarizes, or else the item's plain advice."""
    matches = (match for match in find_matching_items(read_name(query)) if match.advice.item.id == item)
    match = next(matches, Match(assess(ITEMS[item]), exact=False))
    return _describe_item(match.advice, query if match.exact else "", language)


def advice_for_match(item: str, name: str, case: int | None, language: Language = DEFAULT_LANGUAGE) -> ItemAdvice:
    """Returns an item's advice for the name and the case's index of a search match. Unknown ones are ignored."""
    plain = assess(ITEMS[item])
    chosen = next((id for index, id in enumerate(_list_choosable_cases(plain.item)) if index == case), None)
    return _describe_item(add_case(plain, chosen) if chosen else plain, name, language)


def advice_for_scan(
    rule: str | None,
    name: str | None,
    *,
    guesses: Sequence[Guess] = (),
    tags: Sequence[str] = (),
    language: Language = DEFAULT_LANGUAGE,
) -> Advice:
    """Returns the advice for what a model saw: a rule, the item's name, both or neither.

    If the name identifies no item of the rule, the steps are those on which most guesses agree, or else the rule's
    default steps. Likely guesses with other steps then become cases. Guesses of unknown items are ignored. A dangerous
    item that the name suggests adds its warnings, and its steps as a case if the rule excludes it. A dangerous
    condition, such as a swollen battery, replaces the steps. A notice about fire or gas comes before them.
    """
    return _describe_thing(rule, name or "", identify(rule, name, tags), guesses, language)


def _describe_thing(
    rule: str | None, name: str, thing: Identification, guesses: Sequence[Guess], language: Language
) -> Advice:
    item = thing.item
    odds = [(ITEMS[guess.item], guess.probability) for guess in guesses if guess.item in ITEMS]
    method = METHODS[item.method] if item else _find_likeliest_method(rule, odds) if rule else None
    own_cases = item.all_cases if item else method.cases if method else ()
    alternatives = [(danger, 1.0) for danger in dict.fromkeys((*thing.excluded, *thing.damaged))]
    alternatives += [] if item else odds
    cases = _list_alternative_cases(alternatives, method, language)
    cases += _describe_cases(own_cases, language)
    certain = [id for candidate in (item, *thing.dangers) if candidate for id in candidate.all_warnings]
    warnings = [*(method.warnings if method else ()), *certain, *list_reported_dangers(thing.tags)]
    suspected = _describe_suspected_dangers(odds, language)
    warnings += thing.notices.warnings if thing.notices.has_other_steps or thing.notices.item is item else ()
    steps = _list_safe_steps(method, thing, [*warnings, *suspected], language) if method else []
    if thing.safer_method:
        # The item's cases are replaced too, because they assume its steps.
        method = thing.safer_method
        steps, cases = list_disposal_steps(method, language), _describe_cases(method.cases, language)
        warnings += method.warnings
    safety_steps = _list_notices([thing.notices.alarm] if thing.is_emergency else [], language)
    notices = _list_notices([None if thing.is_emergency else thing.notices.alarm, thing.notices.caution], language)
    conditional = [text for id, text in suspected.items() if id not in warnings]
    return Advice(
        item=item.id if item else None,
        name=choose_name(item, read_name(name).description, language) if item else None,
        rule=rule,
        category=method.category.to(language) if method else None,
        emergency=thing.is_emergency,
        safety_steps=safety_steps,
        disposal_steps=safety_steps + steps,
        cases=cases,
        warnings=notices + [WARNINGS[id].text.to(language) for id in dict.fromkeys(warnings)] + conditional,
        notice=_NOTICE.to(language),
    )


def list_disposal_steps(method: Method, language: Language) -> list[str]:
    """Returns all steps of a method, in order."""
    return [step.to(language) for step in method.steps]


def _describe_cases(cases: Iterable[str], language: Language) -> list[ConditionalAdvice]:
    return [ConditionalAdvice(when=CASES[id].when.to(language), then=CASES[id].then.to(language)) for id in cases]


def _list_choosable_cases(item: Item) -> list[str]:
    """The item's own cases keep their positions, and the notices that any item can get follow them."""
    return list(dict.fromkeys((*item.all_cases, *EFFECTS.notices)))


def _list_notices(cases: Iterable[str | None], language: Language) -> list[str]:
    """Returns each case as a text that starts with its condition."""
    described = _describe_cases(filter(None, cases), language)
    return [_IF_THEN.to(language).format(case.when, case.then[0].lower() + case.then[1:]) for case in described]


def _describe_item(assessed: Assessment, name: str, language: Language) -> ItemAdvice:
    """Returns the advice for an item in its condition. A match and the advice that it opens both come from here."""
    safer_method = assessed.method if assessed.has_other_steps else None
    thing = Identification(assessed.item, safer_method, assessed, assessed.is_emergency)
    advice = _describe_thing(assessed.item.rule, name, thing, (), language)
    # The field has room for the most urgent case. The others are among the steps, the warnings or the cases.
    keeps_case = assessed.has_other_steps and not assessed.is_emergency
    case = assessed.case if keeps_case else assessed.alarm or assessed.caution or assessed.case
    if case is None:
        return ItemAdvice(**dict(advice), case=None)
    index, replaces = _list_choosable_cases(assessed.item).index(case), bool(safer_method) or assessed.is_emergency
    matched = MatchedCase(**dict(_describe_cases([case], language)[0]), index=index, replaces_steps=replaces)
    return ItemAdvice(**dict(advice), case=matched)


@lru_cache(maxsize=8192)
def _describe_match(match: Match, name: str, language: Language) -> ItemMatch:
    """The result is shared between callers: do not change it."""
    return ItemMatch(**dict(_describe_item(match.advice, name, language)), exact=match.exact)


def _list_safe_steps(method: Method, thing: Identification, warnings: Sequence[str], language: Language) -> list[str]:
    """Returns the method's steps. If they do not allow for one of the warnings, a precaution replaces risky steps."""
    steps = list_disposal_steps(method, language)
    unexpected = set(warnings) - set(thing.item.all_warnings if thing.item else method.warnings)
    if not unexpected and not ((thing.notices.alarm or thing.notices.caution) and method.risky_steps):
        return steps
    safe = [step for position, step in enumerate(steps, 1) if position not in method.risky_steps]
    # Even rinsing or an ordinary bin is unsafe if the name or a tag suggests dangerous contents.
    has_contents = unexpected != {"sharp"} and (thing.dangers or list_reported_dangers(thing.tags))
    needs_precaution = method.risky_steps or (has_contents and (thing.excluded or method.rule not in SPECIAL_RULES))
    return [_LEAVE_INTACT.to(language), *safe] if needs_precaution else safe


def _find_likeliest_method(rule: str, odds: Sequence[tuple[Item, float]]) -> Method:
    shares = group_by_key((item.method, probability) for item, probability in odds if item.rule == rule)
    return METHODS[next((method for method in shares if sum(shares[method]) > 0.5), RULES[rule].default_method)]


def _list_alternative_cases(
    odds: Sequence[tuple[Item, float]], chosen: Method | None, language: Language
) -> list[ConditionalAdvice]:
    """Returns a case for each likely guess whose steps differ from the chosen ones."""
    likely = [(METHODS[item.method], item.name.to(language)) for item, probability in odds if probability >= _LIKELY]
    by_steps = group_by_key((" ".join(list_disposal_steps(method, language)), name) for method, name in likely)
    if chosen:
        by_steps.pop(" ".join(list_disposal_steps(chosen, language)), None)
    when, separator = _IF_IT_IS.to(language), _OR.to(language)
    return [ConditionalAdvice(when=when.format(separator.join(names)), then=then) for then, names in by_steps.items()]


def _describe_suspected_dangers(odds: Sequence[tuple[Item, float]], language: Language) -> dict[str, str]:
    """Returns the guesses' warnings by id. Guesses with the same danger count together, and the likeliest is named."""
    shares = group_by_key((id, probability) for item, probability in odds for id in item.all_warnings)
    names = {id: item.name.to(language) for item, _ in sorted(odds, key=itemgetter(1)) for id in item.all_warnings}
    likely = (id for id in shares if sum(shares[id]) >= _LIKELY)
    return {id: f"{_IF_IT_IS.to(language).format(names[id])}: {WARNINGS[id].text.to(language)}" for id in likely}
