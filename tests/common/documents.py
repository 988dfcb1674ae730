"""Generates damaged copies of a JSON document."""

from copy import deepcopy

from hypothesis import strategies as st

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=5),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.text(max_size=3), inner, max_size=2),
    max_leaves=4,
)


def list_places(value):
    if isinstance(value, dict | list):
        for key in value if isinstance(value, dict) else range(len(value)):
            yield value, key
            yield from list_places(value[key])


@st.composite
def replace_one_value(draw, original: dict) -> dict:
    document = deepcopy(original)
    places = list(list_places(document))
    container, key = places[draw(st.integers(0, len(places) - 1))]
    container[key] = draw(VALUES)
    return document
