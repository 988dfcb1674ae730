%% Gives each file or folder of /files/batch to the function that loads definitions at boot, and prints one line of
%% JSON for each. definitions_loader.py runs it with `rabbitmqctl eval_file`.
Admin = <<"test">>,
ok = logger:set_primary_config(level, none),

%% A function that fails may keep a lock until its process ends.
Isolate = fun(Function) ->
    {Process, Monitor} = spawn_monitor(fun() -> exit({result, catch Function()}) end),
    receive {'DOWN', Monitor, process, Process, Reason} -> Reason end
end,

Reset = fun() ->
    [
        Isolate(fun() -> Delete(Name) end)
     || Name <- rabbit_vhost:list_names(),
        Delete <- [
            fun(Vhost) -> rabbit_vhost:delete_ignoring_protection(Vhost, Admin) end,
            fun(Vhost) -> rabbit_vhost_sup_sup:delete_on_all_nodes(Vhost) end
        ]
    ],
    %% The loader also stores entries that the broker's own functions cannot delete, such as a user named null.
    [ok = rabbit_khepri:delete([rabbitmq, Tree]) || Tree <- [vhosts, users]],
    [] = rabbit_vhost:list_names() ++ rabbit_amqqueue:list() ++ rabbit_exchange:list()
end,

%% A broker that boots without definitions creates these.
AddDefaults = fun() ->
    ok = rabbit_vhost:add(<<"/">>, Admin),
    ok = rabbit_auth_backend_internal:add_user(<<"guest">>, <<"guest">>, Admin)
end,

Load = fun(Path) ->
    Result = Isolate(fun() -> rabbit_definitions:maybe_load_definitions_from(filelib:is_dir(Path), Path) end),
    %% After an error, the only worker still imports the rest of the section.
    catch worker_pool:submit(definition_import_pool, fun() -> ok end, reuse),
    Result
end,

lists:foreach(fun(Path) ->
    Reset(),
    filename:extension(Path) =:= ".import" andalso AddDefaults(),
    Error = case Load(Path) of
        {result, ok} -> <<>>;
        Other -> unicode:characters_to_binary(io_lib:format("~0p", [Other], [{chars_limit, 400}]))
    end,
    Queues = [Name || {resource, _, queue, Name} <- rabbit_amqqueue:list_names(), is_binary(Name)],
    io:format("~ts~n", [rabbit_json:encode(#{error => Error, queues => Queues}, #{escape => unicode})])
end, lists:sort(filelib:wildcard("/files/batch/*"))).
