# Moves the pinned actions and the images of compose.yaml, whose tags Pulumi.yaml has to follow (docs/how-to/upgrade.md).
# The Python packages move by `make lock`, which writes the hashes.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: weekly
    # A release that was tampered with is mostly found out within days.
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: docker-compose
    directory: /
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    # A new series of these changes the format of their data, so a person takes that step: see docs/how-to/upgrade.md.
    ignore:
      - dependency-name: rabbitmq
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: redis
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: apache/kafka
        update-types: ["version-update:semver-major", "version-update:semver-minor"]
      - dependency-name: postgres
        update-types: ["version-update:semver-major"]
    groups:
      images:
        patterns: ["*"]
