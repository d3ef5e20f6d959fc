extension ConfigKeys.Root {
    public static let all = [
        environment, reload, tls, proxy,
        broker, resultBackend, management, worker, defaults, queues, tasks, beat, partitions, consul, health,
        ConfigKeys.Kubernetes.section, telemetry,
        ConfigKeys.Encryption.section,
        ConfigKeys.Signing.section, ConfigKeys.Control.section,
    ]
    /// Those, and the sections of an application's own parts.
    package static let allowed = all + SettingsSections.names.map { ConfigKey($0, "", isScalar: false) }
}

/// The keys of the sections that every program reads.
extension ConfigKeys {
    public enum Broker {
        public static let url = ConfigKey(
            "url",
            "An amqp:// or amqps:// URL for RabbitMQ, or a redis://, rediss://, redis+socket:// or sentinel:// URL for "
                + "Redis and Valkey. Separate failover URLs with `;`. Default: amqp://guest:guest@localhost:5672//.",
            environment: "CELERY_BROKER_URL"
        )
        public static let urls = ConfigKey(
            "urls",
            "The broker URLs as a list. Set either `url` or `urls`.",
            isScalar: false
        )
        public static let heartbeat = ConfigKey(
            "heartbeat",
            "Seconds between AMQP heartbeats, 0 (off) to 3600. `?heartbeat=` in a URL overrides it. RabbitMQ only. "
                + "Default: 30."
        )
        public static let connectTimeout = ConfigKey(
            "connect_timeout",
            "Timeout for connecting and logging in, 100ms to 10m. Default: 5s."
        )
        public static let publishTimeout = ConfigKey(
            "publish_timeout",
            "How long a publish waits for the broker's confirmation before it fails, 100ms to 1h. Default: 30s."
        )
        public static let failover = ConfigKey(
            "failover",
            "The order in which the URLs are tried: round_robin or shuffle. Default: round_robin."
        )
        public static let sendSentEvent = ConfigKey(
            "send_sent_event",
            "Whether producers emit a task-sent event for each task (task_send_sent_event). Default: false."
        )
        public static let tls = ConfigKey("tls", "TLS settings for amqps:// and rediss:// URLs.", isScalar: false)
        public static let loginMethod = ConfigKey(
            "login_method",
            "How to log in (broker_login_method): plain (user and password) or external (client certificate). "
                + "Default: plain."
        )
        public static let controlExchange = ConfigKey(
            "control_exchange",
            "Base name of the remote control exchanges (control_exchange). It must be the same for all of an app's "
                + "workers and clients. Default: celery."
        )
        public static let eventExchange = ConfigKey(
            "event_exchange",
            "The exchange for events (event_exchange). It must be the same for all of an app's workers and monitors. "
                + "Default: celeryev."
        )
        public static let all = [
            url, urls, heartbeat, connectTimeout, publishTimeout, failover, sendSentEvent, tls, loginMethod,
            controlExchange, eventExchange, RedisBroker.section,
        ]
    }

    public enum ResultBackend {
        public static let url = ConfigKey(
            "url",
            "A redis://, rediss:// (TLS), redis+socket://, sentinel://, redis+cluster:// or rediss+cluster:// URL. "
                + "rpc:// sends results to the caller's reply queue. Default: none, so results are not stored.",
            environment: "CELERY_RESULT_BACKEND"
        )
        public static let expires = ConfigKey(
            "expires",
            "How long results are kept, 1s to 10 years, or none to keep them forever. Default: 1d."
        )
        public static let keyPrefix = ConfigKey(
            "key_prefix",
            "Prefix for every Redis key (global_keyprefix). In Redis Cluster, a hash tag such as {chard} keeps all "
                + "results on one node, where Celery can read them. Default: empty."
        )
        public static let extended = ConfigKey(
            "extended",
            "Whether results include the task's name, arguments, worker and queue (result_extended). Default: false."
        )
        public static let timeout = ConfigKey("timeout", "Timeout for a reply from Redis, 100ms to 10m. Default: 10s.")
        public static let chordOrdered = ConfigKey(
            "chord_ordered",
            "Whether a chord's body receives the results in the order of its header (result_chord_ordered). It must "
                + "be the same for all workers. Default: true."
        )
        public static let persistent = ConfigKey(
            "persistent",
            "With rpc://, whether result messages survive a broker restart (result_persistent). Default: false."
        )
        public static let all = [url, expires, keyPrefix, extended, chordOrdered, timeout, persistent, TLS.block]
    }

    public enum Management {
        public static let url = ConfigKey(
            "url",
            "The management API's http:// or https:// URL with user and password, for example "
                + "http://guest:guest@localhost:15672. Separate failover URLs with `;`. RabbitMQ only. Default: none.",
            environment: "CHARD_MANAGEMENT_URL"
        )
        public static let timeout = ConfigKey("timeout", "Request timeout, 100ms to 10m. Default: 10s.")
        public static let defaultQueueType = ConfigKey(
            "default_queue_type",
            "The type of queues that are declared without one: classic or quorum. `chard topology apply` sets it for "
                + "the virtual host. Requires RabbitMQ 3.12 or later. Default: unchanged."
        )
        public static let all = [url, timeout, defaultQueueType, TLS.block]
    }

    public enum Worker {
        public static let hostname = ConfigKey(
            "hostname",
            "The node name. %h is the full host name, %n the name without the domain, and %d the domain. Default: "
                + "celery@%h, or celery@POD.NAMESPACE in a Kubernetes pod."
        )
        public static let queues = ConfigKey(
            "queues",
            "The queues to consume (-Q). Default: all queues in the `queues` section."
        )
        public static let excludeQueues = ConfigKey("exclude_queues", "The queues not to consume (-X). Default: none.")
        public static let createMissingQueues = ConfigKey(
            "create_missing_queues",
            "Whether `worker.queues` can name a queue that is not in the file (task_create_missing_queues). Default: "
                + "true."
        )
        public static let concurrency = ConfigKey(
            "concurrency",
            "Maximum number of tasks that run at once across all queues (-c), 1 to 65535. Default: only each queue's "
                + "own concurrency applies."
        )
        public static let autoscale = ConfigKey(
            "autoscale",
            "Maximum and minimum concurrency across all queues (--autoscale), for example 16,2. The pool grows with "
                + "the load and shrinks after 30s of idleness. Default: no autoscaling."
        )
        public static let prefetchMultiplier = ConfigKey(
            "prefetch_multiplier",
            "The prefetch of queues that do not set their own, as a multiple of their concurrency, 0 (unlimited) to "
                + "65535. Default: not set."
        )
        public static let gracePeriod = ConfigKey(
            "grace_period",
            "How long running tasks have to finish during a graceful (warm) shutdown, 0 to 30d. Default: 30d with -A. "
                + "Otherwise 30s, or 25s in a Kubernetes pod."
        )
        package static let overlapReloads = ConfigKey(
            "overlap_reloads",
            "With -A, whether HUP starts the new code while running tasks finish with the old. The app must tolerate "
                + "two copies of itself. Default: false, so the tasks finish first, as under Celery."
        )
        public static let softShutdownTimeout = ConfigKey(
            "soft_shutdown_timeout",
            "How long running tasks have to finish during a cold shutdown (worker_soft_shutdown_timeout), 0 to 30d. "
                + "Default: 0."
        )
        public static let cancelOnConnectionLoss = ConfigKey(
            "cancel_on_connection_loss",
            "Whether running tasks are cancelled when the broker connection is lost, since the broker redelivers "
                + "them (worker_cancel_long_running_tasks_on_connection_loss). Default: false."
        )
        public static let logLevel = ConfigKey(
            "log_level",
            "The log level: trace, debug, info, notice, warning, error or critical. Default: info."
        )
        public static let logFormat = ConfigKey(
            "log_format",
            "The log format: text (Celery's format), json or logfmt. The last two write one line per record, with "
                + "the task's name, ID, attempt, queue and worker. It does not apply to a Python app's own lines. "
                + "Default: text."
        )
        public static let inheritParentPriority = ConfigKey(
            "inherit_parent_priority",
            "Whether child tasks and later workflow steps without a priority inherit their parent's "
                + "(task_inherit_parent_priority). Default: false."
        )
        public static let taskEvents = ConfigKey(
            "task_events",
            "Whether the worker emits task events (-E). Default: false."
        )
        public static let remoteControl = ConfigKey(
            "remote_control",
            "Whether the worker replies to inspect and control commands (worker_enable_remote_control). Default: "
                + "true."
        )
        public static let heartbeat = ConfigKey(
            "heartbeat",
            "Whether the worker sends heartbeat events to monitors (--without-heartbeat). Default: true."
        )
        public static let heartbeatInterval = ConfigKey(
            "heartbeat_interval",
            "Time between heartbeat events, 100ms to 1h. Monitors consider a worker offline after twice this time. "
                + "Default: 2s."
        )
        public static let gossip = ConfigKey(
            "gossip",
            "Whether the worker subscribes to other workers' heartbeats (--without-gossip). Default: true."
        )
        public static let mingle = ConfigKey(
            "mingle",
            "Whether the worker fetches revoked task IDs from other workers when it connects (--without-mingle). "
                + "Default: true."
        )
        public static let trackStarted = ConfigKey(
            "track_started",
            "Whether the STARTED state is stored (task_track_started). Default: false."
        )
        public static let acceptContent = ConfigKey(
            "accept_content",
            "The serializers or MIME types that the worker accepts (accept_content). Default: json."
        )
        public static let maxBodySize = ConfigKey(
            "max_body_size",
            "Maximum size of a message body after decompression, 1KiB to 2GiB. Default: 128MiB."
        )
        public static let processes = ConfigKey(
            "processes",
            "Number of child processes for tasks with `pool: processes`, 1 to 1024. Default: one per usable core."
        )
        public static let poolRestarts = ConfigKey(
            "pool_restarts",
            "Whether `control pool_restart` can replace the child processes (worker_pool_restarts). Default: false."
        )
        public static let maxTasksPerChild = ConfigKey(
            "max_tasks_per_child",
            "Number of tasks after which a child process is replaced (worker_max_tasks_per_child). Default: none."
        )
        public static let maxMemoryPerChild = ConfigKey(
            "max_memory_per_child",
            "Resident memory in KiB above which a child process is replaced once its task finishes "
                + "(worker_max_memory_per_child). Default: none."
        )
        public static let revokesMax = ConfigKey(
            "revokes_max",
            "Maximum number of revoked task IDs to remember, 1 to 1000000. The oldest are dropped first. Default: "
                + "50000.",
            environment: "CELERY_WORKER_REVOKES_MAX"
        )
        public static let revokeExpires = ConfigKey(
            "revoke_expires",
            "How long a revoked task ID is remembered at least, 1s to 365d. A generated ID is also remembered until "
                + "its message is discarded. Default: 3h.",
            environment: "CELERY_WORKER_REVOKE_EXPIRES"
        )
        public static let nativeDelayedDelivery = ConfigKey(
            "native_delayed_delivery",
            "Whether to declare Celery's `celery_delayed_*` exchanges and bind the queues to them: true, false or "
                + "auto. auto does so if the worker consumes a quorum queue or the exchanges already exist. RabbitMQ "
                + "only. Default: auto."
        )
        public static let leaseDuration = ConfigKey(
            "lease_duration",
            "How long a worker may be silent before its leased tasks move to another worker, and its early-"
                + "acknowledged tasks fail as lost, 300ms to 1d. It renews its leases three times in this period. "
                + "Default: 60s."
        )
        public static let leaseCheck = ConfigKey(
            "lease_check",
            "How often a worker checks its queues for expired leases and lost tasks, 100ms to 1h. Default: 5s."
        )
        public static let checkpointExpires = ConfigKey(
            "checkpoint_expires",
            "How long a task's last checkpoint is kept, 1s to 365d. Default: 7d."
        )
        public static let checkpointLimit = ConfigKey(
            "checkpoint_limit",
            "Maximum size of a checkpoint in Redis before compression, 1KiB to 256MiB. Default: 64MiB."
        )
        public static let all = [
            hostname, queues, excludeQueues, createMissingQueues, concurrency, autoscale, prefetchMultiplier,
            gracePeriod, overlapReloads, softShutdownTimeout, cancelOnConnectionLoss, logLevel, logFormat,
            inheritParentPriority, taskEvents, remoteControl, heartbeat,
            heartbeatInterval, gossip, mingle, trackStarted, acceptContent, maxBodySize, processes, poolRestarts,
            maxTasksPerChild,
            maxMemoryPerChild, revokesMax, revokeExpires,
            nativeDelayedDelivery, leaseDuration, leaseCheck, checkpointExpires, checkpointLimit,
        ]
    }

    public enum Queue {
        public static let queue = ConfigKey(
            "queue",
            "The queue for tasks that match no route (task_default_queue). Default: celery."
        )
        public static let routes = ConfigKey(
            "routes",
            "Names or patterns of the tasks that go to this queue (task_routes). A pattern with `*` can also use "
                + "`?`, `[abc]` and `[!abc]`."
        )
        public static let routingKey = ConfigKey(
            "routing_key",
            "The routing key that binds the queue to its exchange. Default: the queue's name."
        )
        public static let priority = ConfigKey(
            "priority",
            "The queue's priority within a worker, 0 to 255. Higher values are served first. Default: 5."
        )
        public static let concurrency = ConfigKey(
            "concurrency",
            "Number of this queue's tasks that a worker runs at once, 1 to 65535. Default: 8."
        )
        public static let prefetch = ConfigKey(
            "prefetch",
            "Number of unacknowledged messages that a worker holds: 0 (unlimited), or from `concurrency` to 65535. "
                + "Default: 64."
        )
        public static let delivery = ConfigKey(
            "delivery",
            "at_least_once acknowledges a message after its result is stored (acks_late). at_most_once acknowledges "
                + "it before the task runs. Default: at_least_once. With -A, the app's acks_late sets the default."
        )
        public static let maxDeliveries = ConfigKey(
            "max_deliveries",
            "Number of starts after which a message is dead-lettered, 1 to 1000. Default: 5."
        )
        public static let rejectOnWorkerLost = ConfigKey(
            "reject_on_worker_lost",
            "Whether a message is requeued if the child process that ran it died (task_reject_on_worker_lost). "
                + "Default: true for `pool: processes`, false for commands."
        )
        public static let softTimeLimit = ConfigKey(
            "soft_time_limit",
            "Time after which a task is cancelled, 1ms to 30d, or none. Default: none."
        )
        public static let timeLimit = ConfigKey(
            "time_limit",
            "Time after which a task fails even if it is still running, or none. It must be longer than "
                + "`soft_time_limit`. Default: none."
        )
        public static let retry = ConfigKey("retry", "The retry policy for retryable failures.", isScalar: false)
        public static let deadLetter = ConfigKey(
            "dead_letter",
            "Whether messages that cannot run go to the dead-letter queue `Q.dead`. Default: true."
        )
        public static let type = ConfigKey(
            "type",
            "The queue type: classic or quorum. Clients must declare the same type. RabbitMQ only. Default: classic."
        )
        public static let exchangeType = ConfigKey(
            "exchange_type",
            "The type of the queue's exchange, if it does not exist yet (task_default_exchange_type): direct, topic "
                + "or fanout. Clients need topic for Celery's native delayed delivery. With fanout, every worker "
                + "runs each task, like kombu's Broadcast. Default: direct."
        )
        public static let maxPriority = ConfigKey(
            "max_priority",
            "The x-max-priority of a classic queue, 1 to 255. Clients must declare the same value. RabbitMQ only. "
                + "Default: none."
        )
        public static let arguments = ConfigKey(
            "arguments",
            "Additional arguments for declaring the queue, for example {x-message-ttl: 60000, "
                + "x-dead-letter-exchange: late}. Use them if your clients declare the queue with arguments. On "
                + "Redis, only x-max-length with x-overflow: reject-publish applies, and only to Chard's senders. "
                + "Default: none.",
            isScalar: false
        )
        static let durable = ConfigKey(
            "durable",
            "Whether the queue survives a broker restart. Clients must declare the same value. RabbitMQ only. "
                + "Default: true."
        )
        static let autoDelete = ConfigKey(
            "auto_delete",
            "Whether the queue is deleted when its last consumer stops. Clients must declare the same value. "
                + "RabbitMQ only. Default: false."
        )
        static let bindings = ConfigKey(
            "bindings",
            "The exchanges to bind the queue to. Default: the exchange with the queue's name.",
            isScalar: false
        )
        public static let replication = ConfigKey(
            "replication",
            "How the queue is replicated: none, mirrored (a policy, up to RabbitMQ 3.13) or quorum (a quorum queue). "
                + "RabbitMQ only. Default: none."
        )
        public static let messageTTL = ConfigKey(
            "message_ttl",
            "Time after which the broker dead-letters a queued message, 1ms to 365d. It is set as a policy. RabbitMQ "
                + "only. Default: none."
        )
        public static let maxLength = ConfigKey(
            "max_length",
            "Maximum number of queued messages, at least 1. It is set as a policy. RabbitMQ only. Default: none."
        )
        public static let perQueue = [
            routes, routingKey, priority, concurrency, prefetch, delivery, maxDeliveries, softTimeLimit, timeLimit,
            retry, rejectOnWorkerLost, fair,
            deadLetter, type, exchangeType, maxPriority, arguments, replication, messageTTL, maxLength,
            durable, autoDelete, bindings,
        ]
        public static let defaults =
            [queue] + perQueue.filter { ![routes, routingKey, durable, autoDelete, bindings].contains($0) }
    }

    public enum Retry {
        public static let maxRetries = ConfigKey(
            "max_retries",
            "Maximum number of retries, 0 to 10000, or none for unlimited retries. Default: 5."
        )
        public static let backoff = ConfigKey(
            "backoff",
            "The delay before each retry, 0 to 365d. The last delay repeats. Default: [1, 2, 4, 8, 16]."
        )
        public static let jitter = ConfigKey(
            "jitter",
            "Whether each delay is randomised to between 50% and 100% of its value. Default: true."
        )
        public static let all = [maxRetries, backoff, jitter]
    }

    public enum Task {
        public static let queue = ConfigKey("queue", "The task's queue. It overrides all routes.")
        public static let rateLimit = ConfigKey(
            "rate_limit",
            "Maximum rate of task starts, for example 10/s, 100/m or 1000/h, or none."
        )
        public static let rateLimitScope = ConfigKey(
            "rate_limit_scope",
            "Whether `rate_limit` applies to each worker as in Celery (worker), or to all workers together using "
                + "Redis (cluster). If it is set, a Python task over the limit is parked, and blocks no other tasks. "
                + "Default: worker."
        )
        public static let ignoreResult = ConfigKey("ignore_result", "Whether to skip storing the task's result.")
        public static let blocking = ConfigKey(
            "blocking",
            "Whether the task blocks its thread for a long time, and so needs a dedicated thread."
        )
        public static let pool = ConfigKey(
            "pool",
            "Where the task runs: threads (inside the worker) or processes (child processes, which can be killed). "
                + "Default: threads."
        )
        public static let leased = ConfigKey(
            "leased",
            "Whether the running task's message is held in Redis under a lease, instead of unacknowledged in the "
                + "broker. Use it for tasks that run for hours. Default: the task's own option."
        )
        public static let all =
            [
                queue, rateLimit, rateLimitScope, Queue.timeLimit, Queue.softTimeLimit, Queue.delivery,
                Queue.maxDeliveries,
                Queue.retry, ignoreResult, blocking, pool, Queue.rejectOnWorkerLost, leased,
            ] + flow + ExternalTask.all
    }
}
