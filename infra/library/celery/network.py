"""The NetworkPolicies of a Celery app and its publishers."""

from collections.abc import Iterator

import pulumi

from ..kubernetes.flows import Flow, Namespace, Peer, Pods, pods_of
from ..kubernetes.network import Network, NetworkArgs, policy_spec
from ..kubernetes.probes import METRICS
from ..monitoring.tasks import FLOWER_PORT
from ..rabbitmq.cluster import MANAGEMENT_PORT
from ..stores import redis, replicated
from . import routes
from .arguments import RedisResults, Scale
from .checks import NGINX_PORT
from .plan import AppPlan


def one_off_name(app: str) -> str:
    """Returns the component label of the pods that `eco2 exec` creates."""
    return f"{app}-exec"


def redis_pods(plan: AppPlan) -> Pods | None:
    return replicated.servers_of(plan.redis_name, plan.namespace) if isinstance(plan.results, RedisResults) else None


def _sentinel_pods(plan: AppPlan) -> Pods | None:
    has_them = isinstance(plan.results, RedisResults) and plan.results.high_availability
    return replicated.sentinels_of(plan.redis_name, plan.namespace) if has_them else None


class AppNetwork:
    """Declares the app's NetworkPolicies, on its own side and on those of the broker and the stores."""

    policies: list[pulumi.Resource]
    """The app's pods wait for these policies, so that they never start unprotected or blocked."""

    def __init__(self, plan: AppPlan, opts: pulumi.ResourceOptions) -> None:
        self._plan = plan
        self._opts = opts
        self._redis = redis_pods(plan)
        self._sentinels = _sentinel_pods(plan)
        self._processes = [self._select_pods(name) for name in (*plan.processes, one_off_name(plan.name))]
        flows = list(self._list_network_flows())
        closed = [plan.namespace] if plan.create_namespace else []
        args = NetworkArgs(flows=flows, names=closed, home=plan.namespace, dns=plan.cluster.dns)
        self._network = Network(plan.name, args, opts)
        if not closed:
            self._network.isolate_pods(filter(None, [*self._processes, self._redis, self._sentinels]))
        self.policies = [self._network, *self._allow_at_broker(plan.name, flows)]
        for store in plan.stores:
            self.policies += store.allow_app_connections(plan.name, plan.namespace, flows, opts)

    def allow_publisher(self, name: str, client: Pods | Namespace) -> list[pulumi.Resource]:
        """Allows a publisher to connect to the broker and the result store.

        Adds an egress policy only in the app's own default-deny namespace. Elsewhere, a pod's first policy would block
        all of its other traffic.
        """
        plan = self._plan
        flows = self._list_client_flows(client)
        broker_policies = self._allow_at_broker(name, flows)
        for part, pods in (("results", self._redis), ("sentinels", self._sentinels)):
            if pods:
                broker_policies.append(self._network.add(plan.namespace, f"{name}.{part}", policy_spec(pods, flows)))
        if isinstance(client, Pods) and client.namespace == plan.namespace and plan.create_namespace:
            broker_policies.append(self._network.add(plan.namespace, name, policy_spec(client, flows)))
        return broker_policies

    def _allow_at_broker(self, name: str, flows: list[Flow]) -> list[pulumi.Resource]:
        return self._plan.broker.allow_clients(name, self._plan.namespace, flows, self._opts, f"{name}.broker")

    def _list_network_flows(self) -> Iterator[Flow]:
        plan = self._plan
        cluster = self._plan.cluster
        for pods in self._processes:
            yield from self._list_client_flows(pods)
            yield from (Flow(pods, egress.server, egress.ports) for egress in plan.egress)
            yield from (flow for store in plan.stores for flow in store.list_flows_from_client(pods))
        yield from self._list_server_flows()
        if any(isinstance(worker.replicas, Scale) for worker in plan.workers.values()):
            yield Flow(Namespace(cluster.keda_namespace), plan.broker.pods, (MANAGEMENT_PORT,))
        if cluster.prometheus_namespace:
            for store in filter(None, (self._redis, self._sentinels)):
                yield Flow(Namespace(cluster.prometheus_namespace), store, (METRICS.number,))

    def _list_server_flows(self) -> Iterator[Flow]:
        plan = self._plan
        if plan.web:
            # While nginx is being added, the old pods still serve on the app's own port.
            ports = (plan.web.port, NGINX_PORT) if plan.web.static else (plan.web.port,)
            # Tasks and one-off commands may call the app's own pages.
            callers = map(self._select_pods, (*plan.named_workers, one_off_name(plan.name)))
            for client in (*callers, *routes.allowed_clients(plan.web)):
                yield Flow(client, self._select_pods(plan.web_name), ports)
        if plan.flower:
            flower = self._select_pods(plan.flower_name)
            yield Flow(flower, plan.broker.pods, (MANAGEMENT_PORT,))
            yield from (Flow(client, flower, (FLOWER_PORT,)) for client in routes.allowed_clients(plan.flower))
            if plan.cluster.prometheus_namespace:
                yield Flow(Namespace(plan.cluster.prometheus_namespace), flower, (METRICS.number,))
        yield from routes.list_solver_flows(plan)

    def _select_pods(self, name: str) -> Pods:
        return pods_of(self._plan.namespace, self._plan.name, name)

    def _list_client_flows(self, client: Peer) -> list[Flow]:
        broker = self._plan.broker
        servers = ((broker.pods, broker.port), (self._redis, redis.PORT), (self._sentinels, replicated.SENTINEL_PORT))
        return [Flow(client, pods, (port,)) for pods, port in servers if pods]
