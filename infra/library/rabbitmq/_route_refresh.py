"""A timer in each broker that makes its quorum queues read their dead-letter routes again.

With ``at-least-once``, a worker process beside the queue's leader forwards the dead letters. When the policy changes,
that worker reads the route once, from its own broker's copy of the metadata. In a cluster, this copy can lag behind.
The worker then keeps the previous route, or none, although every listing shows the new policy.

No supported interface repairs this. RabbitMQ ignores an unchanged policy, a changed one races again, and an existing
queue cannot get the route as arguments.
"""

import json
import re

from ._versions import image_version

TESTED_SERIES = ((4, 2), (4, 3))
"""The timer uses RabbitMQ's internals. Add a series once tests/cluster/test_dead_letter_routes.py passes on it."""

_PROGRAM = """
% The process is not linked to the boot, so an error in it cannot stop the broker.
spawn(fun() ->
    RefreshRoute = fun(Worker) ->
        Queue = element(2, sys:get_state(Worker)),
        % RabbitMQ sends the same request after a policy change. It would crash the worker of a deleted queue.
        (rabbit_amqqueue:exists(Queue)) andalso (gen_server:cast(Worker, {dlx_event, self(), lookup_topology}))
    end,
    % A worker can end at any time, and the supervisor is missing while RabbitMQ is stopped.
    RefreshRoutes = fun() ->
        catch([catch(RefreshRoute(Worker)) || {_, Worker, _, _} <- supervisor:which_children(rabbit_fifo_dlx_sup)])
    end,
    % The image's tag may have no version.
    [Major, Minor | _] = string:tokens(rabbit_misc:version(), "."),
    IsTested = lists:member([list_to_integer(Major), list_to_integer(Minor)], TESTED_SERIES),
    (IsTested) andalso (timer:apply_repeatedly(timer:seconds(10), erlang, apply, [RefreshRoutes, []])),
    % The timer ends with the process that started it.
    timer:sleep(infinity)
end)
"""
"""Erlang that must stay valid without whitespace, because RabbitMQ's start script splits its arguments there."""


def build_env_config(image: str) -> str | None:
    """Returns the rabbitmq-env.conf that starts the timer, or None if the image's tag names an untested series."""
    version = image_version(image)
    if version and version[:2] not in TESTED_SERIES:
        return None
    expression = re.sub(r"%.*|\s", "", _PROGRAM.replace("TESTED_SERIES", json.dumps(TESTED_SERIES)))
    return f"SERVER_ADDITIONAL_ERL_ARGS='-eval {expression}'\n"
