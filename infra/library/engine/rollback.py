"""The settings and variables of `eco2 rollback` and `eco2 deploy` that the program must also know."""

ROLLED_BACK_TO = "eco2:rolledBackTo"
"""The setting that names the image of a rollback. That image's migration may reject the newer schema."""
ROLLED_BACK_AT = "eco2:rolledBackAt"
"""The setting with the creation time of the stack's newest object at a rollback. A newer database is still empty."""
REPLACED_IMAGES = "eco2:replacedImages"
"""The setting that maps the key of each image that a release chooses to the image in the stack's file, as JSON."""
HISTORY = ("history", "--json", "--page-size=200")
"""The arguments of `pulumi stack` that print the recent releases."""
UNRECORDED_VARIABLE = "ECO2_UNRECORDED_OBJECTS"
"""The environment variable that lists the URNs of the objects that a killed update was creating, one per line."""
