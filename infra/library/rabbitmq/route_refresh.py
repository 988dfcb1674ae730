"""A timer in each broker that makes its quorum queues read their dead-letter routes again.

With ``at-least-once``, a worker process beside the queue's leader forwards the dead letters. When the policy changes,
that worker reads the route once, from its own broker's copy of the metadata. In a cluster, this copy can lag behind.
The worker then keeps the previous route, or none, although every listing shows the new policy.

No supported interface repairs this. RabbitMQ ignores an unchanged policy, a changed one races again, and an existing
queue cannot get the route as arguments.
"""

import json
import re

TESTED_SERIES = ("4.2", "4.3", "4.4")
"""The timer uses RabbitMQ's internals. Add a series once tests/containers/test_route_refresh.py passes on it.

A change of the timer restarts every cluster of brokers, so announce it in the changelog.
"""

_PROGRAM = """
RefreshRoute = fun(Worker) ->
    Queue = element(2, sys:get_state(Worker)),
    % RabbitMQ sends the same request after a policy change. It would crash the worker of a deleted queue.
    rabbit_amqqueue:exists(Queue) andalso gen_server:cast(Worker, {dlx_event, self(), lookup_topology})
end,
% A worker can end at any time, and the supervisor is missing while RabbitMQ is stopped.
RefreshRoutes = fun() ->
    catch [catch RefreshRoute(Worker) || {_, Worker, _, _} <- supervisor:which_children(rabbit_fifo_dlx_sup)]
end,
% Ask the broker for its version, because an image's tag may have none.
[Major, Minor | _] = string:tokens(rabbit_misc:version(), "."),
lists:member(Major ++ "." ++ Minor, TESTED_SERIES) orelse exit(normal),
timer:apply_repeatedly(timer:seconds(10), erlang, apply, [RefreshRoutes, []]),
% The timer ends with the process that started it.
timer:sleep(infinity).
"""

_LOADER = """
spawn(fun() ->
    {ok, Tokens, _} = erl_scan:string(os:getenv("ECO2_ROUTE_REFRESH")),
    {ok, Expressions} = erl_parse:parse_exprs(Tokens),
    erl_eval:exprs(Expressions, [])
end)
"""
"""Parses and runs the program in a process of its own, so that no error in it can stop the broker from booting."""


def build_timer_variables() -> dict[str, str]:
    """Returns the environment variables that start the timer. They leave the operator's ``envConfig`` to users."""
    program = re.sub("%.*", "", _PROGRAM).replace("TESTED_SERIES", json.dumps(TESTED_SERIES))
    return {
        "ECO2_ROUTE_REFRESH": " ".join(program.split()),
        # RabbitMQ's start script splits this value at whitespace.
        "RABBITMQ_SERVER_START_ARGS": "-eval " + "".join(_LOADER.split()),
    }
