"""Everything that this package patches in Celery, kombu, billiard and py-amqp, or uses beyond their documented API.

`Tests/Python/test_patches.py` fails if the package uses such a name that is not listed here.
"""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

from .entry import Entry

#: The oldest and the newest minor version of each library.
TESTED = {
    "celery": ((5, 3), (5, 7)),
    "kombu": ((5, 3), (5, 7)),
    "billiard": ((4, 1), (4, 3)),
    "amqp": ((5, 1), (5, 4)),
}


def _fields(*names: str) -> tuple[str, Callable[[Any], bool]]:
    return f"has exactly the fields {', '.join(names)}", lambda kind: kind._fields == names


def _converts_protocol_1(convert: Any) -> bool:
    message = SimpleNamespace(headers={}, payload={})
    (args, kwargs, _), headers, _, _ = convert(message, {"task": "a", "id": "b", "args": [1], "kwargs": {"c": 2}})
    return (list(args), kwargs, headers["task"], headers["id"]) == ([1], {"c": 2}, "a", "b")


def _lists_receivers_in_pairs(kind: Any) -> bool:
    def receiver(**_: Any) -> None: ...

    # Instrumentation does not listen to a new signal.
    signal = kind()
    signal.connect(receiver, weak=False)
    [(_, listed)] = signal.receivers
    return listed is receiver


def _is_plain_stack(kind: Any) -> bool:
    interface = {name for name in vars(kind) if not name.startswith("_")}
    return interface == {"push", "pop", "stack", "top"} and hasattr(kind(), "__dict__")


def _has_steps(names: str) -> tuple[str, Callable[[Any], bool]]:
    return f"has the steps {names}", lambda steps: set(names.split()) <= {step.rpartition(":")[2] for step in steps}


def _formats_received(text: str) -> str:
    return text % dict.fromkeys(("id", "name", "args", "kwargs", "eta"), "")


_CONVERTS = "returns (body, headers, decoded, utc)", _converts_protocol_1

_COMMAND_LINE = (
    Entry("celery.bin.celery:celery.add_command", "load the app"),
    # A later Celery without it would only start more slowly.
    Entry("celery.bin.amqp:register_repl", "avoid importing prompt_toolkit", before=(5, 8)),
    Entry("celery.apps.worker:Worker.start", "take the place of Celery's worker", "self", exact=True),
    Entry("celery.apps.worker:Worker.on_init_blueprint", "set up logging", uses="_custom_logging"),
    Entry("celery.worker.worker:WorkController.setup_instance", "size the pool", uses="concurrency on_init_blueprint"),
    Entry("celery.apps.worker:Worker.on_before_init", "stop a reload before the app's startup", uses="celeryd_init"),
    Entry("celery.apps.worker:Worker.setup_includes", "inspect the imported app", "self includes", exact=True),
    Entry("celery.apps.beat:Beat.run", "take the place of Celery's beat", "self", exact=True),
    Entry("celery.apps.beat:Beat.start_scheduler", "run Celery's beat under a lock", "self", uses="Service pidfile"),
    Entry("celery.beat:Service.start", "run Celery's beat under a lock", "self", uses="scheduler tick sync"),
    Entry("celery.bin.worker:worker.callback", "start the worker", uses="Worker start maybe_drop_privileges"),
    Entry("celery.bin.beat:beat.callback", "start beat", uses="Beat run maybe_drop_privileges"),
    Entry("celery.bin.worker:maybe_drop_privileges", "apply --uid and --gid", "uid gid", exact=True),
    Entry("celery.bin.beat:maybe_drop_privileges", "apply --uid and --gid", "uid gid", exact=True),
    Entry("celery.bin.worker:detach", "apply --detach"),
    Entry("celery.bin.beat:detached", "apply --detach"),
    Entry("celery.worker.control:Panel.meta", "find the app's control commands"),
)

_SETTINGS = (
    Entry("celery.app.defaults:DEFAULTS", "find the settings that the app changes"),
    Entry("celery.app.backends:by_url", "find the backend's class", "backend loader"),
    Entry("celery:Celery._get_backend", "recognize a custom backend, and verify TLS", "self", exact=True),
    Entry("celery:Celery._connection", "apply TLS settings and the environment", "self url"),
    Entry("celery:Celery.connection_for_read", "apply TLS settings and the environment", uses="_connection"),
    Entry("celery:Celery.connection_for_write", "apply TLS settings and the environment", uses="_connection"),
    Entry("kombu:Connection._establish_connection", "verify the broker's name", "self", exact=True),
    Entry("kombu:Connection.__init__", "keep TLS settings after a failover", uses="_initial_params"),
    Entry(
        "celery.backends.base:BaseKeyValueStoreBackend.__init__",
        "prefix an environment's keys",
        uses="_encode_prefixes",
    ),
    Entry(
        "celery.backends.base:BaseKeyValueStoreBackend._encode_prefixes",
        "prefix an environment's keys",
        uses="task_keyprefix group_keyprefix chord_keyprefix",
    ),
    Entry(
        "celery.schedules:crontab.__init__",
        "translate a crontab",
        uses="_orig_minute _orig_hour _orig_day_of_month _orig_month_of_year _orig_day_of_week",
    ),
    Entry("celery:Task._get_exec_options", "translate a task's route", "self"),
    Entry("kombu.transport.base:to_rabbitmq_queue_arguments", "translate a queue's arguments", "arguments"),
    Entry(
        "celery:Celery.setup_security",
        "find the app's signing keys",
        "self allowed_serializers",
        keywords="key key_password cert store digest",
    ),
    Entry("kombu:Producer._publish", "sign messages"),
)

_CHILDREN = (
    Entry("celery.canvas:Signature.__call__", "run async errbacks", uses="type"),
    Entry(
        "celery.concurrency.prefork:process_initializer", "prepare a child process", "app hostname", uses="__trace__"
    ),
    Entry("celery.concurrency.prefork:process_destructor", "end a child process", "pid exitcode"),
    Entry("billiard.process:BaseProcess.__init__", "fork a child process", uses="_config _popen"),
    Entry("billiard.process:BaseProcess.exitcode", "reap a child with its resource usage", uses="_popen poll"),
    Entry("celery.platforms:set_pdeathsig", "keep children small", "name", exact=True),
    Entry("billiard.common:REMAP_SIGTERM", "end a child on the same signals as Celery"),
    Entry("billiard.pool:EX_RECYCLE", "report why a child has ended"),
    Entry("celery.worker.control:Panel.data", "run the app's control commands"),
    Entry("kombu.pidbox:Node.dispatch", "run the app's control commands", "self method arguments reply_to ticket"),
)

_STEPS = "run the app's bootsteps"
_CONTROL = "let the app control the worker"
_STATE = "show the worker's state"

_MAIN_PROCESS = (
    Entry("celery.worker.worker:WorkController.start", _STEPS, "self", uses="blueprint stop terminate"),
    Entry("celery.worker.worker:WorkController.register_with_event_loop", _STEPS, "self hub"),
    Entry("celery.apps.worker:Worker.on_consumer_ready", "send worker_ready", "self consumer", uses="worker_ready"),
    Entry("celery.apps.worker:install_cry_handler", "log the stacks on USR1"),
    Entry("celery.apps.worker:install_rdb_handler", "start the remote debugger on USR2"),
    Entry("celery.platforms:close_open_fds", "keep the socket of Celery's beat open", "keep", exact=True),
    Entry("celery.bootsteps:Blueprint.start", _STEPS, "self parent", uses="on_start steps state"),
    Entry("celery.bootsteps:Blueprint.close", _STEPS, "self parent", uses="on_close"),
    Entry("celery.bootsteps:Blueprint.restart", _STEPS, "self parent"),
    Entry(
        "celery.worker.worker:WorkController.Blueprint.default_steps",
        "take the place of Celery's pool",
        shape=_has_steps("Hub Pool Beat Timer StateDB Consumer WorkerComponent"),
    ),
    Entry(
        "celery.worker.consumer.consumer:Consumer.Blueprint.default_steps",
        "take the place of Celery's consumer",
        shape=_has_steps("Connection Heart Tasks Evloop"),
    ),
    Entry("celery.worker.consumer.consumer:Consumer.__init__", _STEPS, uses="init_callback on_task_message"),
    Entry("celery.worker.consumer.consumer:Consumer.connection_for_read", _STEPS, "self heartbeat"),
    Entry("celery.worker.consumer.consumer:Consumer.perform_pending_operations", _STEPS, "self"),
    Entry("celery.concurrency.prefork:TaskPool.on_start", "reject the use of Celery's pool", uses="_pool"),
    Entry("celery.worker.worker:WorkController.stop", "stop the worker", "self"),
    Entry("celery.worker.worker:WorkController.terminate", "stop the worker", "self"),
    Entry("celery.worker.worker:WorkController.stats", _STATE, "self", exact=True),
    Entry("celery.worker.consumer.consumer:Consumer.start", _STEPS, "self", exact=True, uses="restart_count"),
    Entry("celery.worker.consumer.consumer:Consumer.add_task_queue", _CONTROL, "self queue", uses="task_consumer"),
    Entry("celery.worker.consumer.consumer:Consumer.cancel_task_queue", _CONTROL, "self queue", exact=True),
    Entry("celery.concurrency.prefork:TaskPool.on_start", _CONTROL, uses="grow shrink"),
    Entry("celery.concurrency.prefork:TaskPool.restart", _CONTROL, "self", exact=True),
    Entry("celery.concurrency.prefork:TaskPool.terminate_job", _CONTROL, "self pid signal", exact=True),
    Entry("celery.concurrency.prefork:TaskPool.info", _STATE),
    Entry("celery.concurrency.prefork:TaskPool.num_processes", _STATE),
    Entry("celery.worker.request:Request.terminate", _CONTROL, "self pool signal", exact=True),
    Entry("celery.utils.collections:LimitedSet.__init__", _STATE, "self maxlen expires data"),
    Entry("celery.utils.collections:LimitedSet.add", _STATE, "self item now", exact=True),
    Entry("celery.worker.heartbeat:Heart.__init__", "send heartbeat_sent", "self timer eventer interval"),
    Entry("kombu.utils.eventio:_selectf", "yield to the app's greenlets"),
    Entry("kombu.asynchronous:Hub.create_loop", _STEPS, "self"),
    Entry("kombu.asynchronous:Hub.fire_timers", "run timers during a shutdown", "self"),
    Entry("celery.local:Proxy._get_current_object", _STATE, "self"),
    Entry("celery.worker.state:maybe_shutdown", "stop the worker", uses="should_stop should_terminate"),
    Entry(
        "celery.worker.state:reset_state",
        _STATE,
        uses="requests reserved_requests active_requests total_count all_total_count revoked",
    ),
    Entry("celery.worker.state:scheduled_requests", _STATE, since=(5, 7)),
    Entry("celery.worker.state:__class__", "notice when the app sets should_stop"),
    Entry("celery.worker.state:REVOKES_MAX", _STATE),
    Entry("celery.worker.state:REVOKE_EXPIRES", _STATE),
)

_PUBLISH = "publish through the worker"

_TRACER = (
    Entry("celery:Task.signature_from_request", "keep a task's tenant in its retries", "self request"),
    Entry("celery.app.trace:TraceInfo.handle_retry", "send a throttled task again", "self task req", uses="retval"),
    Entry("celery:Task.retry", "send a throttled task only once", "self", keywords="throw"),
    Entry("celery:Task.replace", "send a throttled task only once", "self sig"),
    Entry("celery.app.trace:get_actual_ignore_result", "store the ends of the gateway's tasks", since=(5, 7)),
    Entry("celery.backends.base:Backend.mark_as_failure", "store the ends of the gateway's tasks", "self task_id exc"),
    Entry("celery.backends.base:Backend.mark_as_revoked", "store the ends of the gateway's tasks", "self task_id"),
    Entry("celery.backends.base:DisabledBackend.store_result", "send the states of the gateway's tasks"),
    Entry("celery.app.trace:build_tracer", "run tasks", "name task loader hostname", keywords="app"),
    Entry(
        "celery.app.trace:build_tracer/_trace_task|trace_task",
        "run tasks and store their results",
        "uuid args kwargs request",
        exact=True,
        uses="trace_ok_t mark_as_done saferepr fun",
        frame=True,
    ),
    Entry("celery.app.trace:_STORE_RETRY_TIMEOUT", "wait for the result backend without a limit", optional=True),
    Entry("celery.app.trace:trace_ok_t", "read a task's outcome", shape=_fields("retval", "info", "runtime", "retstr")),
    Entry("celery.app.trace:TraceInfo.__init__", "read a task's outcome", "self state retval"),
    Entry("celery.app.trace:task_has_custom", "find a task's handlers", "task attr"),
    Entry("celery.app.trace:saferepr", "log short results faster", "o"),
    Entry("celery.app.trace:LOG_RECEIVED", "log received tasks", shape=("has known fields", _formats_received)),
    Entry("celery.app.trace:Context", "build a task's request"),
    Entry("celery.app.task:Context.children", "see whether a task has sent others", uses="_children"),
    Entry("celery.app.task:Context._get_custom_headers", "build a task's request faster", "self"),
    Entry("celery.app.autoretry:add_autoretry_behaviour", "find a task's own function", uses="_orig_run"),
    Entry("celery.backends.base:Backend.prepare_exception", "store the classes of a step's exception", "self exc"),
    Entry("celery.app.trace:TraceInfo.handle_failure", "find a step's exception", uses="retval", frame=True),
    Entry("celery.utils.threads:_LocalStack", "run async tasks", shape=("has the known methods", _is_plain_stack)),
    Entry(
        "celery._state:_task_stack",
        "run async tasks",
        shape=("is a stack", lambda stack: hasattr(type(stack), "push") and hasattr(type(stack), "stack")),
    ),
    Entry("celery._state:push_current_task", "run async tasks"),
    Entry("celery._state:pop_current_task", "run async tasks"),
    Entry(
        "celery.utils.dispatch:Signal",
        "find the receivers of a signal",
        shape=("lists its receivers as (key, receiver)", _lists_receivers_in_pairs),
    ),
)

_MESSAGES = (
    Entry("celery.worker.strategy:default", "recognize a custom Strategy"),
    Entry("celery.worker.strategy:proto1_to_proto2", "read protocol 1", "message body", shape=_CONVERTS),
    Entry("celery.worker.strategy:hybrid_to_proto2", "read protocol 1", "message body", shape=_CONVERTS),
    Entry("kombu.serialization:registry._decoders", "read JSON faster"),
    Entry(
        "kombu.serialization:registry._encoders",
        "recognize a custom JSON serializer",
        shape=("maps names to codecs", lambda codecs: all(hasattr(codec, "encoder") for codec in codecs.values())),
    ),
    Entry("kombu:Producer.publish", _PUBLISH, "self body", keywords="headers retry exchange", uses="_publish"),
    Entry("kombu:Producer._publish", _PUBLISH, uses="channel prepare_message maybe_declare basic_publish"),
    Entry("kombu.pools:producers", "confirm the retries and workflows for another broker"),
    Entry("kombu:Producer._get_channel", _PUBLISH, uses="_channel"),
    Entry("amqp:Message._serialize_properties", _PUBLISH, "self"),
)

_OUTCOMES = (
    Entry(
        "celery.worker.request:Request.__init__",
        "end tasks as Celery does",
        "self message",
        keywords="on_reject hostname app task body headers decoded",
    ),
    Entry("celery.worker.request:Request._context", "store a task's state"),
    Entry("celery.worker.request:Request.send_event", "read how a task has ended", "self type", exact=True),
    Entry("celery.worker.request:Request.reject", "read how a task has ended", "self requeue", uses="acknowledged"),
    Entry("celery.worker.request:Request.on_accepted", "start a task", "self pid time_accepted"),
    Entry("celery.worker.request:Request.on_success", "end a task", "self failed__retval__runtime"),
    Entry("celery.worker.request:Request.on_failure", "end a failed task", "self exc_info"),
    Entry("celery.worker.request:Request.on_timeout", "apply time limits", "self soft timeout"),
    Entry("celery.worker.request:Request._announce_revoked", "revoke a task", "self reason terminated signum expired"),
    Entry(
        "celery.backends.base:Backend.mark_as_done",
        "store results in batches",
        "self task_id result request store_result state",
        exact=True,
    ),
    Entry("celery.backends.base:Backend.encode_result", "store any exception", "self result state"),
    Entry("celery.backends.base:Backend.store_result", "recognize an unavailable backend", frame=True),
    Entry("celery.backends.base:Backend.get_task_meta", "recognize an unavailable backend", frame=True),
)

#: For every app under `chard -A`. The worker imports all of these modules anyway.
WORKER = (*_COMMAND_LINE, *_SETTINGS, *_CHILDREN, *_MAIN_PROCESS, *_TRACER, *_MESSAGES, *_OUTCOMES)

#: For `chard multi`.
MULTI = (
    Entry("celery.apps.multi:Node.__init__", "start Chard's workers", uses="argv"),
    Entry("celery.apps.multi:Node.start", "start Chard's workers", "self env", uses="argv executable"),
    Entry("celery.apps.multi:MultiParser.Node", "start Chard's workers"),
)

#: For apps with the Redis result backend.
REDIS = (
    Entry("celery.backends.redis:RedisBackend.__init__", "connect to the app's Redis", uses="connparams"),
    Entry("celery.backends.redis:SentinelBackend", "connect to the app's Redis"),
    Entry("celery.backends.redis:RedisBackend._set", "keep RETRY from overwriting an end", "self key value"),
    Entry(
        "celery.backends.redis:RedisBackend.on_chord_part_return", "count a chord's part", "self request state result"
    ),
    Entry(
        "celery.backends.redis:RedisBackend.on_chord_part_return",
        "complete a chord after a crash",
        uses="_chord_claim_extend_script .c",
        since=(5, 7),
    ),
    Entry(
        "celery.backends.redis:RedisBackend.on_chord_part_return",
        "count the early parts of a frozen chord that is applied again",
        uses="_chord_part_return_script",
        since=(5, 7),
    ),
    Entry(
        "celery.backends.redis:RedisBackend.on_chord_part_return",
        "count a part of a chord once",
        "self request state result",
        uses="client pipeline zadd rpush delete .j _chord_zset",
        before=(5, 7),
    ),
)

#: For apps with a Redis broker.
REDIS_BROKER = (
    Entry("kombu.transport.redis:Channel._get_client", "check the version of redis-py", "self"),
    Entry("kombu.transport.redis:Transport.register_with_event_loop", _STEPS, "self connection loop", uses="on_tick"),
    Entry("kombu.transport.redis:MultiChannelPoller.fds", _STEPS),
)

#: For `encryption.setup`.
ENCRYPTION = (
    Entry("celery.app.amqp:AMQP._create_task_sender", "encrypt tasks", "self", exact=True),
    Entry(
        "celery.app.amqp:AMQP._create_task_sender/send_task_message",
        "encrypt tasks",
        "producer name message",
        keywords="serializer headers",
    ),
    Entry("celery.events.dispatcher:EventDispatcher._publish", "encrypt events", "self event producer routing_key"),
    Entry("celery.events.dispatcher:EventDispatcher.publish", "encrypt events", uses="_publish"),
    Entry("celery.events.dispatcher:EventDispatcher.flush", "encrypt events", uses="_publish"),
    Entry("celery.backends.base:BaseKeyValueStoreBackend.__init__", "count an encrypted part of a chord once"),
    Entry("celery:Celery.__init__", "encrypt results", uses="_local"),
    Entry("celery:Celery._backend", "encrypt results", uses="_backend_cache", since=(5, 5)),
    Entry("celery.app.trace:LOG_SUCCESS", "keep results out of the log"),
    Entry("celery.app.trace:build_tracer", "keep results out of the log", uses="LOG_SUCCESS return_value"),
    Entry("kombu.serialization:registry._encoders", "encrypt tasks"),
    Entry("kombu.serialization:codec", "encrypt tasks", shape=_fields("content_type", "content_encoding", "encoder")),
)

#: For `signing.setup`.
SIGNING = (
    Entry(
        "kombu:Producer._publish",
        "sign messages",
        "self body priority content_type content_encoding headers properties routing_key mandatory immediate exchange",
        keywords="declare",
    ),
    Entry("kombu:Producer.publish", "sign messages", uses="_publish"),
    Entry("amqp.serialization:dumps", "sign headers", "format values"),
    Entry("celery.security.key:PrivateKey.__init__", "compare a key with its certificate", uses="_key"),
    Entry("celery.security.certificate:Certificate.get_pubkey", "compare a key with its certificate"),
    Entry("celery.security.utils:get_digest_algorithm", "sign messages", "digest"),
    Entry("celery.security.serialization:SecureSerializer.__init__", "sign messages", uses="_serializer"),
    Entry(
        "celery.security.serialization:SecureSerializer._unpack",
        "verify signatures",
        "self payload",
        uses="signer signature content_type content_encoding body",
    ),
)

#: For `chard_worker.outbox`.
OUTBOX = (
    Entry("celery:Celery.producer_or_acquire", "record messages for the outbox", "self producer", exact=True),
    Entry("celery:Celery.send_task", "record messages for the outbox", uses="producer_or_acquire"),
    Entry("amqp:Message._serialize_properties", "record messages for the outbox", "self"),
    Entry("kombu.entity:maybe_delivery_mode", "record messages for the outbox", "v"),
)

#: For `chard_worker.gateway`, which needs `OUTBOX` too.
GATEWAY = (
    Entry("celery.result:denied_join_result", "send tasks without subscribing to their results"),
    Entry("celery.backends.rpc:RPCBackend.destination_for", "receive results over rpc://", uses="reply_to"),
    Entry("celery.backends.base:Backend.meta_from_decoded", "read stored exceptions", "self meta", exact=True),
    Entry("celery.app.routes:Router.lookup_route", "route tasks that the app lacks", "self name args kwargs options"),
)

_IN_TESTS = "run tasks in tests"

#: For `chard_worker.testing` and `celery_worker.py`.
WITHOUT_CHARD = (
    Entry("celery:Task.apply", _IN_TESTS, "self args kwargs", uses="build_tracer"),
    Entry("celery.app.utils:Settings", _IN_TESTS),
    Entry("celery.backends.cache:CacheBackend.__init__", _IN_TESTS, "self app", keywords="backend"),
    Entry("celery.concurrency:get_implementation", "run async tasks in Celery's pools", "cls"),
)

#: For an app that uses Django.
DJANGO = (Entry("celery.fixups.django:DjangoWorkerFixup._is_prefork", "share Django's pool", "self", since=(5, 7)),)

#: For `chard_worker.processes`.
DURABLE_PROCESSES = (Entry("kombu:Connection._reraise_as_library_errors", "report broker errors", "self"),)
