"""The pages of the component reference: which names each describes, and the example that it starts with."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Page:
    file: str
    title: str
    summary: str
    names: str
    """The public names, separated by spaces."""
    example: str
    """A complete Pulumi program. A unit test runs it."""
    behaviour: str = ""
    """Markdown sections about what no single argument describes."""


_VHOST_BEHAVIOUR = """\
## What a queue gets

| Object | Purpose |
|---|---|
| Policy `queue.NAME` | Has priority 100. The queue holds 256 MiB, and then refuses new messages. |
| Exchange and queue `dlq.NAME` | Keeps 256 MiB of dead letters, without expiry. |
| Exchange and queue `retry.NAME` | With `retry_after`, holds a message for that time and then returns it. |
| Exchange `to.NAME` | Leads only to this queue. |

While `dlq.NAME` is full, further dead letters stay in their queue. A classic or `drop-head` queue would drop them, so
its `dlq.NAME` has no size limit. Such a queue can also lose a dead letter when a broker fails.

## Unrouted messages

A direct exchange keeps the messages that match no binding in the queue `eco2.unrouted.NAME`. An alert fires, and you
can [resend them](../../how-to/queues.md#resend-unrouted-messages). **Above 256 MiB or 100,000 messages, that queue
drops the oldest.** A message with an `expiration` still expires.

An exchange gets no such queue if it has `keep_unrouted=False`, `existing=True` or its own alternate exchange, or if it
comes from a definitions file. A policy of yours that matches the exchange must set `alternate-exchange` itself.

## What a consumer does

Make the handler idempotent, because a message can arrive twice. [Client libraries](../clients.md) has complete
consumers.

| To | Do this | Result |
|---|---|---|
| Finish | `basic.ack` | The message is deleted. |
| Give up | `basic.reject` with `requeue=false` | It goes to `dlq.NAME`. |
| Retry | `basic.reject` with `requeue=true` | It returns up to `delivery_limit` times, and then goes to `dlq.NAME`. |

A crash or a lost connection also causes a redelivery. Classic queues have no delivery limit.

A redelivery is immediate unless the queue has a `redelivery_delay`. Later messages overtake a delayed one. From
RabbitMQ 4.3 on, a nacked message waits one second by default. To turn that off, pass
`policy={"delayed-retry-type": "disabled"}`.

For a delay on RabbitMQ 4.2 or in a classic queue, set `retry_after`, and republish the message:

1. Read your own counter from a header, and give up at your maximum. **RabbitMQ does not limit these retries.**
2. Publish a copy to the exchange `retry.NAME`, with the same routing key, the counter plus one, and no `user_id`.
3. Wait for the publisher confirm, and then acknowledge the original.

If you lower `retry_after`, new retries wait behind the older ones.

## Dead letters

[`eco2 dead-letters retry`](../commands.md#eco2-dead-letters) sends a message only to the queue in which it failed. The
copy keeps its body, routing key, properties and headers, including your retry counter. It loses `user_id`, `expiration`
and the broker's failure counts. If you interrupt the command, run it again. Its last messages may then arrive twice.

`--queue NAME` selects the messages that failed in that queue, and `--queue dlq.NAME` the whole dead-letter queue.
You need the permissions `pods/exec` and `pods/portforward`, and the Secret of the broker's default user.

## Changes by hand

`pulumi up` does not notice changes on the broker. `eco2 doctor` reports them, and says how to fix each one.

## Sharing and moving objects

The `Vhost` components of a program can declare the same exchange, queue, binding or policy, with the same settings. The
object is deleted when no component declares it any more. If another stack declares an exchange, or the vhost's name is
an Output, declare the exchange once, and pass `existing=True` elsewhere.

To move a queue with its messages, remove it from one component or definitions file, and add it to another component of
the same vhost **in the same update**. Keep its type and arguments, and move its bindings too.

An update stops before it deletes an object that a `Vhost` still uses, or warns if it cannot tell. **Do not use
`--target` or `--exclude` to move an object or to destroy a component**, because Pulumi can then delete shared objects.

## Undoing an adoption

1. Pass `opts=pulumi.ResourceOptions(retain_on_delete=True)` to the component, add its name to `eco2:unprotect`, and
    run `pulumi up`.
2. Remove the component and its name in the setting, and run `pulumi up` again.

The Kubernetes objects stay, and the operator keeps applying them. **Deleting one deletes it on the broker too.**

## Rotating a password

Delete the Secret `COMPONENT.CLIENT.password` in the broker's namespace, and update the stack. This closes the client's
connections, and replaces the pods that use its `env`.

```console
$ CONTEXT=$(pulumi config get kubernetes:context)
$ kubectl --context "${CONTEXT:?}" -n mq delete secret shop.invoicer.password
$ pulumi up --refresh
```

## Deleting a vhost

A removed component leaves the vhost, and its `Vhost` object in the broker's namespace. Deleting that object with
kubectl deletes the vhost with everything in it."""

PAGES = (
    Page(
        file="vhost.md",
        title="Vhost",
        summary="The exchanges, queues and clients of any service",
        names="Vhost VhostClient VhostViewer Queue Exchange Binding Policy",
        example="""\
import pulumi
from eco2 import Exchange, Queue, RabbitMQ, Vhost, cluster_from_config

shop = Vhost(
    "shop",
    broker=RabbitMQ("mq", cluster=cluster_from_config()),
    exchanges=[Exchange(name="events", type="topic")],
    queues=[Queue(name="invoices", bindings={"events": ["order.*"]}, delivery_limit=5)],
)
invoicer = shop.client("invoicer", namespace="billing", pods={"app": "invoicer"}, consumes=["invoices"])
pulumi.export("diagram", shop.diagram)
""",
        behaviour=_VHOST_BEHAVIOUR,
    ),
    Page(
        file="celery-app.md",
        title="CeleryApp",
        summary="A Celery app's queues, workers, beat and results",
        names="CeleryApp Publisher Worker Scale Beat RedisResults ResultsFromSecret Egress Pod SharedVolume",
        example="""\
from eco2 import Beat, CeleryApp, Egress, RabbitMQ, RedisResults, Worker, cluster_from_config

CeleryApp(
    "shop",
    broker=RabbitMQ("mq", cluster=cluster_from_config()),
    image="registry.example/shop:1.4",
    app="shop.tasks:app",
    workers={
        "default": Worker(queues=["celery"], replicas=2),
        "reports": Worker(queues=["reports"], longest_task="45m"),
    },
    beat=Beat(),
    results=RedisResults(),
    egress=[Egress.internet(443)],
)
""",
    ),
    Page(
        file="web.md",
        title="Web",
        summary="An app's web process, route, migration and Flower",
        names="Web Ingress HTTPRoute Migration Flower",
        example="""\
from eco2 import CeleryApp, Flower, Ingress, RabbitMQ, Web, cluster_from_config

CeleryApp(
    "shop",
    broker=RabbitMQ("mq", cluster=cluster_from_config()),
    image="registry.example/shop:1.4",
    app="config.celery:app",
    migrate=["python", "manage.py", "migrate", "--no-input"],
    web=Web(
        ["gunicorn", "config.wsgi", "--bind=:8000"],
        replicas=2,
        health_path="/",
        host="shop.example",
        route=Ingress(class_name="traefik", issuer="letsencrypt"),
    ),
    flower=Flower(),
)
""",
    ),
    Page(
        file="rabbitmq.md",
        title="RabbitMQ",
        summary="A broker with its operators, or an existing broker",
        names="RabbitMQ",
        example="""\
import pulumi
from eco2 import RabbitMQ, cluster_from_config

broker = RabbitMQ("mq", cluster=cluster_from_config(), replicas=3, storage="20Gi", allowed_namespaces=["shop"])
pulumi.export("administrator_secret", broker.secret_name)
""",
    ),
    Page(
        file="redis.md",
        title="Redis",
        summary="A persistent Redis, with optional failover",
        names="Redis",
        example="""\
from eco2 import CeleryApp, RabbitMQ, Redis, cluster_from_config

cluster = cluster_from_config()
cache = Redis("cache", cluster=cluster, memory="1Gi")
CeleryApp(
    "shop",
    broker=RabbitMQ("mq", cluster=cluster),
    image="registry.example/shop:1.4",
    app="shop.tasks:app",
    uses={"REDIS_URL": cache},
)
""",
    ),
    Page(
        file="postgresql.md",
        title="PostgreSQL",
        summary="A database with standbys and backups",
        names="PostgreSQL Backups Restore Bucket",
        example="""\
from eco2 import Backups, Bucket, CeleryApp, PostgreSQL, RabbitMQ, cluster_from_config

cluster = cluster_from_config()
bucket = Bucket(url="s3://my-backups/shop", pod_identity=True)
db = PostgreSQL("db", cluster=cluster, instances=3, backups=Backups(bucket=bucket))
CeleryApp(
    "shop",
    broker=RabbitMQ("mq", cluster=cluster),
    image="registry.example/shop:1.4",
    app="shop.tasks:app",
    uses={"DATABASE_URL": db},
)
""",
    ),
    Page(
        file="monitoring.md",
        title="Monitoring",
        summary="Prometheus and Alertmanager, for a cluster that has neither",
        names="Monitoring AlertReceivers",
        example="""\
import pulumi
from eco2 import AlertReceivers, Monitoring, RabbitMQ, cluster_from_config

receivers = AlertReceivers(slack_url=pulumi.Config().require_secret("slackUrl"))
monitoring = Monitoring("monitoring", cluster=cluster_from_config(), receivers=receivers, replicas=2)
RabbitMQ("mq", cluster=monitoring.cluster)
""",
    ),
    Page(
        file="cluster.md",
        title="Cluster",
        summary="The Kubernetes cluster's properties, images and operators",
        names="cluster_from_config Cluster Images Operators Resources",
        example="""\
from dataclasses import replace

from eco2 import RabbitMQ, Redis, cluster_from_config

cluster = cluster_from_config()
RabbitMQ("mq", cluster=cluster)
Redis("cache", cluster=replace(cluster, storage_class="fast"))
""",
    ),
)
