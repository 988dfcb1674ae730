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
| Policy `queue.NAME` | Sets the limits, with priority 100. A queue holds 256 MiB, and then refuses new messages. |
| Exchange and queue `dlq.NAME` | Keeps up to 256 MiB of dead letters, without expiry. See `dead_letter_policy`. |
| Exchange and queue `retry.NAME` | With `retry_after`, holds a message for that time and then returns it. |
| Exchange `to.NAME` | Leads only to this queue. Retries and replays use it. |
| [Alerts and a dashboard](../metrics.md) | They exist if the broker's `cluster` has a Prometheus. |

A message keeps its routing key on all of these routes. A quorum queue dead-letters at least once, unless you set
`overflow` to `drop-head`. A classic queue can lose a dead letter when a broker fails.

While `dlq.NAME` is full, further dead letters stay in their queue and count towards its limit. A classic or `drop-head`
queue would drop them, so its dead-letter queue has no size limit.

## Unrouted messages

A direct exchange keeps a message that matches none of its bindings in the queue `eco2.unrouted.NAME`. It alerts like a
dead letter, and you can [send it again](../../how-to/queues.md#resend-unrouted-messages). A policy of the same name
sets the alternate exchange, so clients need no further permission or argument.

The queue never refuses a publisher. **Above 256 MiB or 100,000 messages, it drops the oldest.** A message with an
`expiration` still expires.

These exchanges get no such queue:

- One with `keep_unrouted=False`. Use that if publishers rely on `mandatory`, or if the exchange is meant to filter.
- One of another type, with `existing=True`, or from a definitions file.
- One with its own alternate exchange, as an argument or in a policy of the component.

Components that declare the same exchange must agree on `keep_unrouted`. A dead letter that the exchange cannot route
goes to this queue too. With `keep_unrouted=False`, its quorum queue holds it instead, until a binding matches.

Without an alternate exchange, RabbitMQ drops an unrouted message. Publish with confirms and `mandatory` to detect that.

RabbitMQ applies only one policy to an exchange, and yours outrank this one. If yours has no `alternate-exchange`, the
update and `eco2 doctor` warn that messages are dropped.

The queue is protected. To delete it, name it or its exchange in
[`eco2:unprotect`](../../how-to/change-a-stack.md#delete-data-on-purpose).

## What a consumer does

Consume with manual acknowledgements, and make the handler idempotent, because a message can arrive twice.
[Client libraries](../clients.md) has complete consumers.

| To | Do this | Result |
|---|---|---|
| Finish | `basic.ack` | The message is deleted. |
| Give up | `basic.reject` with `requeue=false` | It goes to `dlq.NAME`. |
| Retry | `basic.reject` with `requeue=true` | It returns up to `delivery_limit` times, and then goes to `dlq.NAME`. |

A consumer that crashes or loses its connection also causes a redelivery. Classic queues have no delivery limit.

A redelivery is immediate unless the queue has a `redelivery_delay`. That delay also applies after a lost connection,
and later messages overtake the delayed one. To change the longest delay, set `delayed-retry-max` in `policy`, in
milliseconds.

RabbitMQ 4.3 counts neither `basic.nack` nor a consumer timeout towards the limit. To slow such a loop, a quorum queue
delays these redeliveries by one second by default. A queue with a single active consumer does not, to keep its order.
Nor does one on `RabbitMQ.existing`, or on an image that is an Output or has no version in its tag. To turn the default
off, pass `policy={"delayed-retry-type": "disabled"}`.

For a delay on RabbitMQ 4.2 or in a classic queue, set `retry_after`, and republish the message:

1. Read your own counter from a header, such as `retries`. If it has reached your maximum, give up. **RabbitMQ does not
    limit these retries**, because each is a new message.
2. Publish a copy to the exchange `retry.NAME`, with the same routing key, the counter plus one, and no `user_id`.
3. Wait for the publisher confirm, and then acknowledge the original.

If you lower `retry_after`, new retries wait behind the older ones, which keep their delay.

## Dead letters

[`eco2 dead-letters`](../commands.md#eco2-dead-letters) reads `dlq.NAME` through a port-forward, as the broker's default
user. It refuses if a policy limits that queue's deliveries, because reading could then delete messages.

- `--queue NAME` selects the messages that failed in that queue, even if it shares its dead-letter queue with others.
  `--queue dlq.NAME` selects the whole dead-letter queue.
- `retry` sends a message only to the queue in which it failed, or to the one in `--to`.
- `retry` sends an [unrouted message](#unrouted-messages) to its exchange, or to the queue in `--to`. It stays while its
  key reaches no queue. It has no time, so `--newer-than` skips it.
- The copy keeps its body, routing key, properties and headers, including your retry counter. It loses `user_id` and the
  broker's failure counts. RabbitMQ removes `expiration` from a dead letter.
- A dead letter is deleted after the broker has confirmed its copy. If you interrupt the command, run it again. Its last
  messages may then arrive twice.
- A dead letter stays if its queue is full, or if `to.NAME` does not lead to that queue alone. The exit code is then 2.
- During a memory or disk alarm, `retry` sends nothing and fails. The other actions work.

## Changes by hand

`pulumi up` does not notice changes on the broker. `eco2 doctor` compares the broker with the deployed objects:

| Difference | Result | Fix |
|---|---|---|
| A missing object, or a changed policy or permission | Failure | Restart the topology operator. |
| A queue or exchange with another type, durability or declared argument | Failure | Add one with another name. |
| A queue or exchange with an undeclared argument | Warning | Add one with another name. |
| An undeclared policy that outranks yours | Warning | Lower its priority, or narrow its pattern. |
| An undeclared policy or operator policy that limits your queue | Warning | Unless intended, narrow its pattern. |
| An undeclared binding to your queue or exchange that no client may create | Warning | Declare or remove it. |

## Sharing and moving objects

The `Vhost` components of a program can declare the same exchange, queue, binding or policy, with the same
settings. The first declaration supplies its resource options. The object is deleted when no component declares it any
more.

To move a queue with its messages, remove it from one component or definitions file, and add it to another component of
the same vhost **in the same update**. Keep its type and arguments, and move its bindings too.

- If another stack declares an exchange, or the vhost's name is an Output, declare the exchange once. Elsewhere, pass
    `existing=True`.
- Two brokers in one namespace can have the same vhost and queue. The newer Kubernetes object gets its broker's name as
    a suffix.

**Do not remove one of these components with `pulumi destroy --target`.** That command does not run the program, so it
deletes the shared objects that the component declared first. Remove the component from the program, and run
`pulumi up`. Do not combine `--target` or `--exclude` with a move.

### Deleting an object that is in use

An update stops before it deletes an object that a `Vhost` still declares, or needs for its dead letters or unroutable
messages. That happens if you remove a plain custom resource or a `Topology` for the same object, or if only
`existing=True` is left of an exchange. Restore the declaration, or run the command in the error, which removes the
resource and its dependents from the state. Their Kubernetes objects stay, and the next update explains how to adopt
those that you still declare. The check ignores a resource that was deployed with `retain_on_delete`.

The check runs after the update's other changes, and does not know about `--target` or `--exclude`. In these cases it
only warns:

- The check cannot confirm the deletion. It reads the cluster, and runs `pulumi stack export` for the resource's
    options. For a resource outside a `Vhost`, it also needs Pulumi's checkpoints, which are on by default.
- A preview finds a removed component or a removed plain resource. The update itself then stops.

## Undoing an adoption

1. Pass `opts=pulumi.ResourceOptions(retain_on_delete=True)` to the component, add its name to `eco2:unprotect`, and
    run `pulumi up`.
2. Remove the component and its name in the setting, and run `pulumi up` again.

The Kubernetes objects stay, and the operator keeps applying them. **Deleting one deletes it on the broker too.**

## Rotating a password

Delete the Secret `COMPONENT.CLIENT.password` in the broker's namespace, and update the stack with a refresh:

```console
$ CONTEXT=$(pulumi config get kubernetes:context)
$ kubectl --context "${CONTEXT:?}" -n mq delete secret shop.invoicer.password
$ pulumi up --refresh
```

The update recreates the user, which closes its connections, and replaces the pods that use the client's `env`.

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
