extension ConfigKeys {
    /// The keys of `broker.redis`. See ``RedisBrokerSettings``.
    package enum RedisBroker {
        package static let section = ConfigKey(
            "redis",
            "Options of a Redis broker (broker_transport_options). They must match those of the app's senders.",
            isScalar: false
        )
        static let keyPrefix = ConfigKey(
            "key_prefix",
            "Prefix for every key and channel (global_keyprefix). Default: empty."
        )
        static let visibilityTimeout = ConfigKey(
            "visibility_timeout",
            "How long a Celery worker may hold a task before others take it back, 1s to 10 years. It does not limit "
                + "Chard's tasks. Default: 1h."
        )
        static let prioritySteps = ConfigKey(
            "priority_steps",
            "The priorities that have a list of their own, ascending. 0 is served first. Default: [0, 3, 6, 9].",
            isScalar: false
        )
        static let separator = ConfigKey(
            "separator",
            "The separator between a queue's name and a priority (sep). Default: the bytes 06 16."
        )
        static let unackedKey = ConfigKey("unacked_key", "The hash of unacknowledged messages. Default: unacked.")
        static let unackedIndexKey = ConfigKey(
            "unacked_index_key",
            "The sorted set of their times. Default: unacked_index."
        )
        static let fanoutPrefix = ConfigKey(
            "fanout_prefix",
            "The start of broadcast channels, or none. {db} is replaced by the database's number. Default: `/{db}.`."
        )
        static let fanoutPatterns = ConfigKey(
            "fanout_patterns",
            "Whether a broadcast's routing key is a part of its channel. Default: true."
        )
        static let timeout = ConfigKey(
            "timeout",
            "How long Redis may be silent before Chard reconnects, 100ms to 10m. Default: 5s."
        )
        static let lease = ConfigKey(
            "lease",
            "How long a worker may be silent before others requeue its unacknowledged tasks, 2s to 1h. Default: 10s."
        )
        static let pollingInterval = ConfigKey(
            "polling_interval",
            "How often an idle worker looks for tasks on a server without CLIENT TRACKING, 10ms to 1m. Default: 100ms."
        )
        package static let all = [
            keyPrefix, visibilityTimeout, prioritySteps, separator, unackedKey, unackedIndexKey, fanoutPrefix,
            fanoutPatterns, timeout, lease, pollingInterval,
        ]
    }
}
