"""Settings of the images that Eco²'s own stack runs."""

from dataclasses import dataclass
from typing import Annotated

from ..library.engine.checks import check_image, one_of
from ..library.settings.cluster import LibraryImageSettings
from ..library.settings.keys import Key

REQUIRED = "required"


@dataclass(frozen=True, kw_only=True)
class ImageSettings(LibraryImageSettings):
    app: Annotated[str, Key("appImage", check_image)]
    postgres: Annotated[str, Key("postgresImage", check_image)]
    postgres_exporter: Annotated[str, Key("postgresExporterImage", check_image)]
    gateway: Annotated[str, Key("gatewayImage", check_image)]
    kafka_connect: Annotated[str, Key("kafkaConnectImage", check_image)]
    model: Annotated[str, Key("modelImage", check_image)]
    digests: Annotated[str, Key("imageDigests", one_of(REQUIRED, "optional"))]

    def by_key(self) -> dict[str, str]:
        images = {key.name: getattr(self, name) for name, (_, key) in self.keys().items()}
        return {name: image for name, image in sorted(images.items()) if name.endswith("Image")}
