"""The options of setup. Keep the imports light, because every `eco2` command imports this module."""

import argparse
from dataclasses import dataclass, field, fields

NONE = "none"
YES = "yes"
YES_OR_NO = (YES, "no")
MODELS = ("builtin", "external")
ALERTS = ("slack", "webhook", NONE)
ARCHITECTURES = ("amd64", "arm64", "amd64,arm64")

MODEL_KEY_VARIABLE = "ECO2_MODEL_API_KEY"
ALERT_URL_VARIABLE = "ECO2_ALERT_URL"
BACKUP_VARIABLES = ("ECO2_BACKUP_ACCESS_KEY_ID", "ECO2_BACKUP_SECRET_ACCESS_KEY")


@dataclass(frozen=True, kw_only=True)
class SetupOptions:
    """Each field is named after its option, and is empty if the option was not given."""

    stack: str
    yes: bool = False
    dry_run: bool = False
    force: bool = False
    secrets_provider: str = ""
    storage_class: str = ""
    encrypted_storage: str = ""
    set: list[str] = field(default_factory=list)
    registry: str = ""
    rebuild: bool = False
    architecture: str = ""
    app_image: str = ""
    model_image: str = ""
    image: list[str] = field(default_factory=list)
    model: str = ""
    model_url: str = ""
    model_key_file: str = ""
    issuer: str = ""
    audience: str = ""
    jwks_uri: str = ""
    jwks_file: str = ""
    certificate: str = ""
    api_url: str = ""
    backup_url: str = ""
    backup_endpoint: str = ""
    backup_role: str = ""
    alerts: str = ""

    @classmethod
    def from_arguments(cls, arguments: argparse.Namespace) -> "SetupOptions":
        return cls(**{option.name: value for option in fields(cls) if (value := getattr(arguments, option.name))})
