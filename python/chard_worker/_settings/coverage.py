"""Who honours each of Celery's settings. One table, so that no changed setting is dropped without a note."""

from dataclasses import dataclass

from celery import Celery
from celery.app.defaults import DEFAULTS

from .report import Report


@dataclass(frozen=True)
class Chard:
    """Translated by this package, which also notes the values that cannot be."""


@dataclass(frozen=True)
class Python:
    """Honoured under `-A` by the app's own code."""

    #: What Swift tasks do instead, if they are affected.
    swift: str | None = None


@dataclass(frozen=True)
class NoEffect:
    """Ignored under Chard, for the given reason."""

    reason: str
    #: The values that describe what Chard does anyway, and so need no note.
    same: tuple[object, ...] = ()


_RECONNECTS = "Chard always reconnects, without limit"
_OWN_QUEUES = "Chard declares its queues for control and events with Celery's defaults"
_OWN_LOOP = "Chard replaces Celery's consumer, pool and autoscaler"
_NO_WAITING = "Chard decides itself where delayed tasks wait, and loses none at shutdown"

#: Settings of backends that only Python can use.
BACKEND_PREFIXES = (
    "arangodb_", "azureblockblob_", "cache_", "cassandra_", "cosmosdbsql_", "couchbase_", "database_",
    "elasticsearch_", "gcs_", "mongodb_", "s3_",
)  # fmt: skip

TABLE: list[tuple[Chard | Python | NoEffect, str]] = [
    (
        Chard(),
        """
        accept_content enable_utc timezone control_exchange event_exchange
        beat_cron_starting_deadline beat_enable_remote_control beat_max_loop_interval beat_schedule beat_scheduler
        broker_connection_timeout broker_failover_strategy broker_heartbeat broker_host broker_login_method
        broker_password broker_port broker_read_url broker_transport broker_transport_options broker_url
        broker_use_ssl broker_user broker_vhost broker_write_url
        redis_backend_use_ssl redis_db redis_host redis_password redis_port redis_socket_timeout redis_username
        result_backend result_backend_transport_options result_chord_expires result_compression result_expires
        result_extended result_failure_expires result_persistent result_serializer
        security_cert_store security_certificate security_digest security_key security_key_password
        task_acks_late task_annotations task_create_missing_queue_exchange_type task_create_missing_queue_type
        task_create_missing_queues task_default_exchange task_default_exchange_type task_default_queue
        task_default_queue_type task_default_rate_limit task_default_routing_key task_ignore_result
        task_inherit_parent_priority task_queue_max_priority task_queues task_reject_on_worker_lost task_routes
        task_send_sent_event task_soft_time_limit task_time_limit task_track_started
        worker_cancel_long_running_tasks_on_connection_loss worker_concurrency worker_disable_prefetch
        worker_disable_rate_limits worker_enable_remote_control worker_max_memory_per_child
        worker_max_tasks_per_child worker_pool_restarts worker_prefetch_multiplier worker_send_task_events
        worker_soft_shutdown_timeout
        """,
    ),
    (
        Python(),
        """
        imports include beat_remote_control_max_tick_age broker_pool_acquire_timeout broker_pool_limit
        beat_schedule_filename beat_sync_every
        redis_max_connections redis_retry_on_timeout redis_socket_connect_timeout redis_socket_keepalive
        result_accept_content result_backend_always_retry result_backend_base_sleep_between_retries_ms
        result_backend_max_retries result_backend_max_sleep_between_retries_ms result_cache_max
        result_chord_join_timeout result_chord_retry_interval result_exchange result_exchange_type
        task_always_eager task_compression task_eager_propagates task_protocol task_publish_retry
        task_publish_retry_policy task_repr_maxlevels task_serializer task_store_eager_result
        worker_deduplicate_successful_tasks worker_hijack_root_logger worker_log_color worker_pool
        worker_redirect_stdouts worker_redirect_stdouts_level worker_agent worker_timer worker_timer_precision
        """,
    ),
    (
        Python("they acknowledge a task that failed or timed out"),
        "task_acks_on_failure task_acks_on_failure_or_timeout task_acks_on_timeout",
    ),
    (Python("they call only the errbacks of a chord's body"), "task_allow_error_cb_on_chord_header"),
    (Python("they send persistent messages"), "task_default_delivery_mode"),
    (Python("they send without a priority unless a call gives one"), "task_default_priority"),
    (Python("they have no Python traceback"), "task_remote_tracebacks"),
    (Python("reject_on_worker_lost decides for them"), "task_retry_on_worker_lost"),
    (Python("they store nothing when results are ignored"), "task_store_errors_even_if_ignored"),
    (Python("their revoked ids are kept in Redis, if the result backend is Redis"), "worker_state_db"),
    (Python("give each worker a queue of its own with -Q"), "worker_direct"),
    (
        Python("worker.log_format sets their format"),
        "worker_log_datefmt worker_log_format worker_task_log_datefmt worker_task_log_format",
    ),
    (
        NoEffect(_RECONNECTS, same=(True,)),
        "broker_channel_error_retry broker_connection_retry broker_connection_retry_on_startup",
    ),
    (NoEffect(_RECONNECTS, same=(None, 0)), "broker_connection_max_retries"),
    (NoEffect("Chard checks heartbeats at its own rate"), "broker_heartbeat_checkrate"),
    (NoEffect("Chard creates Celery's delay queues as quorum queues"), "broker_native_delayed_delivery_queue_type"),
    (
        NoEffect(_OWN_QUEUES),
        """
        control_queue_durable control_queue_expires control_queue_ttl event_queue_durable event_queue_expires
        event_queue_prefix event_queue_ttl
        """,
    ),
    (NoEffect(_OWN_QUEUES, same=(True,)), "control_queue_exclusive event_queue_exclusive"),
    (NoEffect("Chard sends events as JSON", same=("auth",)), "event_serializer"),
    (NoEffect(_OWN_LOOP), "worker_autoscaler worker_consumer worker_pool_putlocks"),
    (NoEffect("Chard always detects quorum queues"), "worker_detect_quorum_queues"),
    (
        NoEffect("Chard keeps its prefetch after a reconnection", same=(False,)),
        "worker_enable_prefetch_count_reduction",
    ),
    (NoEffect(_NO_WAITING), "worker_enable_soft_shutdown_on_idle worker_eta_task_limit"),
    (NoEffect("Chard notices a lost child at once"), "worker_lost_wait"),
    (NoEffect("Chard forks its Python children"), "worker_pool_start_method"),
    (NoEffect("Chard does not kill a child that starts slowly"), "worker_proc_alive_timeout"),
]

COVERAGE = {name: handling for handling, names in TABLE for name in names.split()}


def handling_of(name: str) -> Chard | Python | NoEffect | None:
    """Returns who honours a setting, or None for a setting of a Celery that is newer than this table."""
    return Python() if name.startswith(BACKEND_PREFIXES) else COVERAGE.get(name)


#: Celery copies these into each task, and queues.yaml has no default for them.
_PER_TASK = ("task_annotations", "task_default_rate_limit", "task_ignore_result")


def note_changes(app: Celery, report: Report) -> None:
    """Adds a note for each changed setting that Chard or Swift tasks do not honour."""
    in_python = []
    for name, default in sorted(DEFAULTS.items()):
        handling = handling_of(name)
        value = app.conf.get(name, default)
        if value == default:
            continue
        if name in _PER_TASK and value:
            report.note_for_swift(f"{name} is applied to the app's present tasks; list other tasks under `tasks`")
        if handling is None:
            report.note(f"{name} may have no effect: this version of Chard does not know it")
        elif isinstance(handling, NoEffect) and value not in handling.same:
            report.note(f"{name} has no effect: {handling.reason}")
        elif isinstance(handling, Python) and handling.swift:
            report.note_for_swift(f"{name} has no effect on Swift tasks: {handling.swift}")
        elif isinstance(handling, Python):
            in_python.append(name)
    if in_python:
        report.note_for_swift(f"these settings apply only to Python code and stay in the app: {', '.join(in_python)}")
