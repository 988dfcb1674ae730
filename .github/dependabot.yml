# Updates the pinned actions and the images in compose.yaml. Update the image tags in Pulumi.yaml to match
# (docs/how-to/upgrade.md). Python packages are upgraded before each release, by `make lock UPGRADE=all`.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: weekly
    # Compromised releases are usually discovered within a few days.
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
    # A new release series changes the data format, so upgrade these manually (docs/how-to/upgrade.md).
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
