/// Maps the name of a Celery setting to Chard's. docs/reference/celery-settings.md has the full list.
package enum CelerySettingNames {
    /// A hint for error messages.
    package static let manual = "docs/reference/celery-settings.md lists the equivalents of Celery's settings"

    /// Chard's setting for each of Celery's, as `chard settings` spells it.
    package static let equivalents: [String: String] = [
        "accept_content": "worker.accept_content",
        "beat_schedule": "beat.entries",
        "broker_connection_timeout": "broker.connect_timeout",
        "broker_heartbeat": "broker.heartbeat",
        "broker_url": "broker.url",
        "broker_use_ssl": "broker.tls",
        "result_expires": "result_backend.expires",
        "result_extended": "result_backend.extended",
        "task_acks_late": "defaults.delivery",
        "task_annotations": "tasks.T",
        "task_create_missing_queues": "worker.create_missing_queues",
        "task_default_queue": "defaults.queue",
        "task_default_rate_limit": "tasks.T.rate_limit",
        "task_ignore_result": "tasks.T.ignore_result",
        "task_queue_max_priority": "queues.Q.max_priority",
        "task_queues": "queues.Q",
        "task_reject_on_worker_lost": "defaults.reject_on_worker_lost",
        "task_routes": "queues.Q.routes",
        "task_send_sent_event": "broker.send_sent_event",
        "task_soft_time_limit": "defaults.soft_time_limit",
        "task_time_limit": "defaults.time_limit",
        "task_track_started": "worker.track_started",
        "timezone": "beat.timezone",
        "worker_cancel_long_running_tasks_on_connection_loss": "worker.cancel_on_connection_loss",
        "worker_concurrency": "worker.concurrency",
        "worker_max_memory_per_child": "worker.max_memory_per_child",
        "worker_max_tasks_per_child": "worker.max_tasks_per_child",
        "worker_prefetch_multiplier": "worker.prefetch_multiplier",
        "worker_send_task_events": "worker.task_events",
    ]

    /// Returns Chard's setting for one of Celery's.
    ///
    /// Django's names, such as `CELERY_TASK_ACKS_LATE`, and task options, such as `acks_late`, are accepted too.
    package static func equivalent(of name: String) -> String? {
        let name = String(name.lowercased().trimmingPrefix("celery_"))
        return equivalents[name] ?? equivalents["task_\(name)"]
    }

    /// Whether the name has the prefix of a group of Celery's settings.
    static func resembles(_ name: String) -> Bool {
        let prefixes = ["celery_", "task_", "worker_", "broker_", "result_", "redis_", "beat_"]
        return prefixes.contains(where: name.lowercased().hasPrefix)
    }
}
