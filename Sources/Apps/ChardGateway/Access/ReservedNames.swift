import CeleryWorker
import ChardIO

/// Task, queue and header names through which a client could get around its permissions.
enum ReservedNames {
    /// Chard's administrative tasks reach any session or agent, so no wildcard matches them.
    static func needsExactName(task: String) -> Bool {
        task.utf8.starts(with: "chard.".utf8) || isForbidden(task: task)
    }

    /// Whether the task runs other tasks or drives any durable process, so that no client may be allowed to send it.
    static func isForbidden(task: String) -> Bool {
        task.utf8.starts(with: "celery.".utf8) || task.utf8.starts(with: "chard.process.".utf8)
    }

    /// Dead-letter, delay, control and event queues hold no ordinary tasks, so no wildcard matches them.
    static func needsExactName(queue: String) -> Bool {
        ["chard.", "amq.", "celeryev.", "celery_delayed_"].contains { queue.utf8.starts(with: $0.utf8) }
            || queue.hasByteSuffix(".dead") || queue.hasByteSuffix(".pidbox")
    }

    /// Whether a queue's name is already a key on a Redis broker. A list under such a name would break workers or
    /// results, or belong to another queue.
    static func isKey(_ queue: String, in redis: RedisBrokerSettings) -> Bool {
        let prefixes = ["chard:", "chard-", "_kombu.", "celery-task-meta-", "celery-taskset-meta-", "chord-unlock-"]
        let prioritySuffixes = redis.prioritySteps.filter { $0 > 0 }.map { redis.separator + String($0) }
        return [redis.unackedKey, redis.unackedIndexKey, "unacked_mutex"].contains(queue)
            || prefixes.contains { queue.utf8.starts(with: $0.utf8) }
            || prioritySuffixes.contains { queue.hasByteSuffix($0) }
    }

    /// Whether Celery, Chard or RabbitMQ acts on a header of this name.
    static func isReserved(header: String) -> Bool {
        let name = header.lowercased()
        return headers.contains(name) || headerPrefixes.contains { name.hasBytePrefix($0) }
    }

    /// Celery copies every header into the task's request, so the request's own attributes are here too. `cc` and `bcc`
    /// make RabbitMQ route a message to more queues.
    private static let headers: Set<String> = [
        "lang", "task", "id", "shadow", "eta", "expires", "group", "group_index", "retries", "timelimit", "root_id",
        "parent_id", "argsrepr", "kwargsrepr", "origin", "ignore_result", "replaced_task_nesting", "stamped_headers",
        "stamps", "compression", "meth", "taskset", "utc", "args", "kwargs", "callbacks", "errbacks", "chain", "chord",
        "reply_to", "correlation_id", "delivery_info", "hostname", "headers", "properties", "is_eager",
        "called_directly", "logfile", "loglevel", "time_limit", "soft_time_limit", "cc", "bcc", "traceparent",
        "tracestate", "tenant_id", "session_id", "x-death", "x-delay", "x-delivery-count", "x-acquired-count",
    ]
    private static let headerPrefixes = ["_", "chard_", "x-chard-", "x-first-death", "x-last-death"]
}
