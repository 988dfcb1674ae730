# Runs the application and its stores on one machine, without Kubernetes. `make run` writes passwords and a project name
# for this folder to .env, and starts everything. After that, `docker compose up` also works.

# This name applies if .env does not set one.
name: eco2

x-service: &service
  restart: unless-stopped
  # Docker does not limit a container's log by default.
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "2"}

x-app: &app
  <<: *service
  # Each project builds its own image, so that no checkout runs another's code.
  image: ${APP_IMAGE:-$COMPOSE_PROJECT_NAME-app}
  pull_policy: ${APP_PULL_POLICY:-never}
  # This is longer than a worker needs to finish or requeue its scans.
  stop_grace_period: 90s

x-broker: &broker
  RABBITMQ_HOST: rabbitmq

x-redis: &redis
  REDIS_HOST: redis
  REDIS_PASSWORD: ${REDIS_PASSWORD:?run `make run` once, it makes up the passwords}

x-postgres: &postgres
  POSTGRES_HOST: postgres
  POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}

x-webhooks: &webhooks
  WEBHOOK_SECRET: ${WEBHOOK_PASSWORD}
  WEBHOOK_PRIVATE_CIDRS: ${WEBHOOK_PRIVATE_CIDRS:-}

x-after-definitions: &after-definitions
  definitions: {condition: service_completed_successfully}

services:
  scan-api:
    <<: *app
    command: [python, -m, app.api]
    environment:
      <<: [*broker, *redis, *webhooks]
      RABBITMQ_USERNAME: scan-api
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_SCAN_API}
      CHARACTER_HOST: character
      IMAGE_URL_DOWNLOADER: &downloader ${IMAGE_URL_DOWNLOADER:-worker}
      # With MODEL_BASE_URL, `make run` sets MODEL to stand-in, so the page offers its question field.
      MODEL_KIND: ${MODEL:-builtin}
      MODEL_TIMEOUT_SECONDS: &model-timeout ${MODEL_TIMEOUT_SECONDS:-60}
      USER_OPEN_SCANS: ${USER_OPEN_SCANS:-0}
      USER_SCANS_PER_DAY: ${USER_SCANS_PER_DAY:-0}
    depends_on: [rabbitmq, redis]

  # Clients call the gateway. Without a token issuer, it trusts the X-User-ID header, and serves only loopback hostnames
  # and ALLOWED_HOSTS. See docs/how-to/authentication.md.
  gateway:
    <<: *service
    image: ${ENVOY_IMAGE:-envoyproxy/envoy:distroless-v1.40.2}
    user: "10001:10001"
    command: [-c, /gateway/envoy.json, --concurrency, "2", -l, warning]
    ports: ["127.0.0.1:${API_PORT:-8000}:8080"]
    volumes: ["gateway:/gateway:ro"]
    depends_on:
      definitions: {condition: service_completed_successfully, restart: true}

  scan-worker:
    <<: *app
    command: [celery, -A, app, worker]
    environment:
      <<: [*broker, *redis]
      RABBITMQ_USERNAME: scan-worker
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_SCAN_WORKER}
      MODEL_BASE_URL: ${MODEL_BASE_URL:-http://model:8000/v1}
      MODEL_API_KEY: ${MODEL_API_KEY:-stand-in}
      MODEL_VISION: ${MODEL_VISION:-gpt-5.2}
      MODEL_ANSWER: ${MODEL_ANSWER:-gpt-5.2}
      MODEL_TIMEOUT_SECONDS: *model-timeout
      MODEL_REQUEST_FIELDS: ${MODEL_REQUEST_FIELDS:-}
      WORKER_CONCURRENCY: ${WORKER_CONCURRENCY:-500}
      IMAGE_URL_DOWNLOADER: *downloader
    # Docker Engine on Linux has no name of its own for this machine.
    extra_hosts: ["${WORKER_EXTRA_HOST:-host.docker.internal:host-gateway}"]
    # This is a minute longer than a model call, or 90 s by default.
    stop_grace_period: 1m${MODEL_TIMEOUT_SECONDS:-30}s
    depends_on: [rabbitmq, redis, model]

  reward-worker:
    <<: *app
    command: [celery, -A, app, worker]
    environment:
      <<: [*broker, *redis]
      RABBITMQ_USERNAME: reward-worker
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_REWARD_WORKER}
      CHARACTER_HOST: character
      EVENT_BUS: ${EVENT_BUS:-rabbitmq}
    depends_on: [rabbitmq, redis, character]

  webhook-worker:
    <<: *app
    command: [celery, -A, app, worker]
    environment:
      <<: [*broker, *redis, *webhooks]
      RABBITMQ_USERNAME: webhook-worker
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_WEBHOOK_WORKER}
    depends_on: [rabbitmq, redis]

  celery-beat:
    <<: *app
    command: [python, -m, app.beat]
    environment:
      <<: *broker
      RABBITMQ_USERNAME: celery-beat
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_CELERY_BEAT}
    depends_on: [rabbitmq]

  character:
    <<: *app
    command: [python, -m, app.character]
    environment:
      <<: [*broker, *postgres]
      RABBITMQ_USERNAME: character
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_CHARACTER}
      EVENT_RETENTION_DAYS: ${EVENT_RETENTION_DAYS:-0}
      EVENT_BUS: ${EVENT_BUS:-rabbitmq}
    depends_on: &migrated
      rabbitmq: {condition: service_started}
      postgres: {condition: service_started}
      character-migration: {condition: service_completed_successfully}

  character-worker:
    <<: *app
    command: [python, -m, app.savers, character]
    environment:
      <<: [*broker, *postgres]
      RABBITMQ_USERNAME: character-worker
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_CHARACTER_WORKER}
    depends_on: *migrated

  users-worker:
    <<: *app
    command: [python, -m, app.savers, users]
    environment:
      <<: [*broker, *postgres]
      RABBITMQ_USERNAME: users-worker
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_USERS_WORKER}
    depends_on: *migrated

  # The gateway asks authz to check tokens. `make run` starts it if AUTH_ISSUER is set. With Docker alone, run: docker
  # compose --profile authz up
  authz:
    <<: *app
    profiles: [authz]
    command: [python, -m, app.authz, serve]
    environment:
      <<: [*broker, *redis]
      RABBITMQ_USERNAME: authz
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD_AUTHZ}
    depends_on: [rabbitmq, redis]

  # The migration retries until PostgreSQL is available.
  character-migration:
    <<: *app
    restart: on-failure
    command: [python, -m, app.character.migrate]
    environment: *postgres

  # On each start, this service writes the broker's definitions (vhost, users, exchanges, queues, bindings and policies)
  # and Envoy's configuration. It also copies files from this folder to the volume `files`, because the other services
  # do not run as root and could not read a clone that was made with a umask such as 027.
  definitions:
    <<: *app
    build: app
    restart: "no"
    # A new volume is owned by root.
    user: "0:0"
    command:
      - sh
      - -ec
      - |
        cp -R /sources/. /files
        chmod -R a+rX /files
        python -m app.definitions >/definitions/new
        mv /definitions/new /definitions/definitions.json
        python -m app.gateway >/gateway/new
        mv /gateway/new /gateway/envoy.json
    environment:
      ALLOWED_HOSTS: ${ALLOWED_HOSTS:-}
      AUTH_ISSUER: ${AUTH_ISSUER:-}
      AUTH_AUDIENCE: ${AUTH_AUDIENCE:-}
      AUTH_AUDIENCE_CLAIM: ${AUTH_AUDIENCE_CLAIM:-aud}
      AUTH_JWKS_URI: ${AUTH_JWKS_URI:-}
      AUTH_JWKS: ${AUTH_JWKS:-}
      CORS_ORIGINS: ${CORS_ORIGINS:-}
      MODEL_TIMEOUT_SECONDS: *model-timeout
      RABBITMQ_PASSWORD_ADMINISTRATOR: ${RABBITMQ_PASSWORD_ADMINISTRATOR}
      RABBITMQ_PASSWORD_AUTHZ: ${RABBITMQ_PASSWORD_AUTHZ}
      RABBITMQ_PASSWORD_CELERY_BEAT: ${RABBITMQ_PASSWORD_CELERY_BEAT}
      RABBITMQ_PASSWORD_CHARACTER: ${RABBITMQ_PASSWORD_CHARACTER}
      RABBITMQ_PASSWORD_CHARACTER_WORKER: ${RABBITMQ_PASSWORD_CHARACTER_WORKER}
      RABBITMQ_PASSWORD_REWARD_WORKER: ${RABBITMQ_PASSWORD_REWARD_WORKER}
      RABBITMQ_PASSWORD_SCAN_API: ${RABBITMQ_PASSWORD_SCAN_API}
      RABBITMQ_PASSWORD_SCAN_WORKER: ${RABBITMQ_PASSWORD_SCAN_WORKER}
      RABBITMQ_PASSWORD_USERS_WORKER: ${RABBITMQ_PASSWORD_USERS_WORKER}
      RABBITMQ_PASSWORD_WEBHOOK_WORKER: ${RABBITMQ_PASSWORD_WEBHOOK_WORKER}
    volumes:
      - definitions:/definitions
      - gateway:/gateway
      - files:/files
      # `z` lets containers read a file where SELinux is enforcing.
      - ./compose/rabbitmq.conf:/sources/rabbitmq.conf:ro,z
      - ./compose/advanced.config:/sources/advanced.config:ro,z
      - ./compose/enabled_plugins:/sources/enabled_plugins:ro,z
      - ./compose/redis.sh:/sources/redis.sh:ro,z
      - ./infra/library/stores/redis-start.sh:/sources/redis-start.sh:ro,z
      - ./infra/library/stores/redis-aof.sh:/sources/redis-aof.sh:ro,z
      - ./infra/library/stores/redis-aof-end.awk:/sources/redis-aof-end.awk:ro,z
      - ./infra/library/stores/redis-rewrite.sh:/sources/redis-rewrite.sh:ro,z
      - ./lab/model:/sources/model:ro,z

  rabbitmq:
    <<: *service
    # `make run` writes the image to .env. Only a volume of this series can have a .env without one.
    image: ${RABBITMQ_IMAGE:-rabbitmq:4.2.9-management}
    # The hostname is fixed, because the data belongs to the node rabbit@rabbitmq.
    hostname: rabbitmq
    ports: ["127.0.0.1:${MANAGEMENT_PORT:-15672}:15672"]
    environment:
      RABBITMQ_CONFIG_FILE: /etc/eco2/rabbitmq.conf
      RABBITMQ_ADVANCED_CONFIG_FILE: /etc/eco2/advanced.config
      RABBITMQ_ENABLED_PLUGINS_FILE: /etc/eco2/enabled_plugins
    volumes:
      - files:/etc/eco2:ro
      - definitions:/definitions:ro
      - rabbitmq:/var/lib/rabbitmq
    depends_on:
      # The broker reads the definitions only when it starts.
      definitions: {condition: service_completed_successfully, restart: true}

  redis:
    <<: *service
    image: ${REDIS_IMAGE:-redis:8.2.13}
    user: redis
    # Redis rewrites its files before it stops.
    stop_grace_period: 90s
    environment:
      REDIS_PASSWORD: ${REDIS_PASSWORD}
      # Deleted photos leave the volume at this interval.
      REWRITE_SECONDS: "300"
    # Redis reads its configuration from stdin, because arguments are visible in the process list.
    entrypoint: [sh, /etc/eco2/redis.sh]
    volumes: ["files:/etc/eco2:ro", "redis:/data"]
    depends_on: *after-definitions

  postgres:
    <<: *service
    image: ${POSTGRES_IMAGE:-postgres:17.12}
    # Debezium reads the write-ahead log. PostgreSQL keeps up to 1 GB that Debezium has not read.
    command: [postgres, -c, wal_level=logical, -c, max_slot_wal_keep_size=1GB]
    environment:
      POSTGRES_DB: character
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD}
    volumes: ["postgres:/var/lib/postgresql/data"]

  # The built-in model, or with MODEL=stand-in the stand-in for tests (docs/how-to/models.md).
  model:
    <<: *service
    extends:
      file: compose/models.yaml
      service: ${MODEL:-builtin}
    pull_policy: ${APP_PULL_POLICY:-never}
    stop_grace_period: 60s
    environment:
      MODEL_THREADS: ${MODEL_THREADS:-1}
      DRAIN_SECONDS: "0"
    volumes:
      # `make run` mounts a cache that all checkouts share. Otherwise the model downloads its weights to the volume.
      - ${WEIGHTS_MOUNT:-weights:/weights}
      # This volume provides the stand-in's code as the package lab.model.
      - files:/srv/lab:ro
    depends_on: *after-definitions

  # `EVENT_BUS=kafka make run` sends events through Kafka instead of RabbitMQ. See docs/how-to/events.md.
  kafka:
    <<: *service
    image: ${KAFKA_IMAGE:-apache/kafka:4.3.2}
    profiles: [kafka]
    environment:
      CLUSTER_ID: eco2AAAAAAAAAAAAAAAAAA
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://localhost:9093,HOST://:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:${KAFKA_PORT:-9092}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 3
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      # A larger value would not fit into the heap.
      KAFKA_LOG_CLEANER_DEDUPE_BUFFER_SIZE: 16777216
      KAFKA_HEAP_OPTS: &heap -Xms64m -Xmx192m
      KAFKA_JVM_PERFORMANCE_OPTS: &java -XX:+UseSerialGC -XX:TieredStopAtLevel=1
    ports: ["127.0.0.1:${KAFKA_PORT:-9092}:19092"]
    volumes: ["kafka:/var/lib/kafka/data"]

  kafka-connect:
    <<: *service
    image: ${KAFKA_CONNECT_IMAGE:-quay.io/debezium/connect:3.7.1.Final}
    profiles: [kafka]
    environment:
      BOOTSTRAP_SERVERS: kafka:9092
      GROUP_ID: connect
      CONFIG_STORAGE_TOPIC: connect.configs
      OFFSET_STORAGE_TOPIC: connect.offsets
      STATUS_STORAGE_TOPIC: connect.status
      CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_STATUS_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_OFFSET_STORAGE_PARTITIONS: 1
      CONNECT_STATUS_STORAGE_PARTITIONS: 1
      # By default, Kafka Connect scans the classes of every connector in the image, which takes time and memory.
      CONNECT_PLUGIN_DISCOVERY: service_load
      CONNECT_CONFIG_PROVIDERS: env
      CONNECT_CONFIG_PROVIDERS_ENV_CLASS: org.apache.kafka.common.config.provider.EnvVarConfigProvider
      DEBEZIUM_PASSWORD: ${DEBEZIUM_PASSWORD}
      KAFKA_HEAP_OPTS: *heap
      KAFKA_JVM_PERFORMANCE_OPTS: *java
    depends_on: [kafka, postgres]

  events-worker:
    <<: *app
    profiles: [kafka]
    command: [python, -m, app.kafka]
    environment:
      <<: [*postgres, *redis]
      KAFKA_BOOTSTRAP_SERVERS: kafka:9092
      CHARACTER_HOST: character
    depends_on: [kafka, redis, character]

  # Registers the Debezium connector that reads the events which Character writes.
  outbox:
    <<: *app
    profiles: [kafka]
    command: [python, -m, app.kafka.outbox]
    environment:
      <<: *postgres
      KAFKA_BOOTSTRAP_SERVERS: kafka:9092
      KAFKA_CONNECT_URL: http://kafka-connect:8083
      DEBEZIUM_PASSWORD: ${DEBEZIUM_PASSWORD}
    depends_on: [kafka-connect]

volumes:
  definitions:
  files:
  gateway:
  kafka:
  postgres:
  rabbitmq:
  redis:
  weights:
