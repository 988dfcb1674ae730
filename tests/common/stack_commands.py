"""The commands that take --stack. A unit test keeps this list complete."""

ON_CLUSTER = (
    "setup --stack dev --yes --rebuild",
    "deploy --stack dev",
    "deploy --stack dev --image {image}",
    "rollback --stack dev",
    "exec --stack dev -- true",
    "logs --stack dev",
    "doctor --stack dev",
    "dead-letters list --stack dev",
    "dead-letters retry --stack dev --all --yes",
)
WITHOUT_USERS_CLUSTER = ("preview", "render", "lab up")
