"""Tests which reward a scan earns. test_decision_flow.py tests how decisions are stored."""

import pytest

from app.character.catalogue.snapshot import Catalogue
from app.character.decisions import find_earned_character
from app.domain.rewards import Character, RewardRequest
from app.rules import MAJOR_CATEGORIES, RECYCLABLE
from tests.common.app.character import request, row


def test_clean_recyclable_waste_with_rules_earns_its_character(catalogue: Catalogue) -> None:
    catalogue.apply(row(version=99))
    character = find_earned_character(request(), catalogue.snapshot)
    assert character == Character(code="char-paper", name="페이피", type="종이 캐릭터", dialog="안녕!")


@pytest.mark.parametrize(
    "asked",
    [
        *(request(major=major) for major in MAJOR_CATEGORIES if major != RECYCLABLE),
        request(middle=None),
        request(middle=""),
        request(middle="나무"),
        request(has_rules=False),
        request(insufficient=True),
    ],
    ids=lambda request: repr(request.classification),
)
def test_ineligible_scan_earns_nothing(catalogue: Catalogue, asked: RewardRequest) -> None:
    assert find_earned_character(asked, catalogue.snapshot) is None
