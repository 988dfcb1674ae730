"""The prompts that photos are compared with: descriptions of the items, and of things that are not waste."""

from app.rules.catalogue import ITEMS, Item

NO_WASTE_PROMPTS = (
    *("a person", "a selfie", "a child", "a group of people", "an empty hand"),
    *("an animal", "a cat", "a dog", "a bird", "an insect", "a fish swimming", "a wild animal", "a farm animal"),
    *("a plant growing outdoors", "a flower growing in a garden", "a tree"),
    *("a landscape", "the sky", "outer space", "a city skyline", "a street", "an empty room"),
    *("a screenshot", "a chart"),
    *("a blank wall", "a bare floor", "darkness", "a solid color", "blur and noise"),
)
"""Living things, scenery and pictures without a thing. No man-made object belongs here."""

UNKNOWN_PROMPTS = ("an aircraft, ship or train", "a building", "industrial machinery", "a logo or symbol")
"""Man-made things that a household does not dispose of. The model answers that it is unsure."""

ITEM_PROMPTS: dict[str, Item] = {
    prompt: item for item in ITEMS.values() if item.prior != "never" for prompt in item.looks or [item.name.en]
}

CANDIDATES = (*ITEM_PROMPTS, *NO_WASTE_PROMPTS, *UNKNOWN_PROMPTS)
"""The prompts that compete for a photo."""

TEXT_PROMPT = "a single word typed on a plain background"
THING_PROMPTS = ("an object", "a thing")
"""The model reads, so the typed word "battery" is nearest to a battery. Text is therefore compared with these alone."""

PROMPTS = (*CANDIDATES, TEXT_PROMPT, *THING_PROMPTS)
