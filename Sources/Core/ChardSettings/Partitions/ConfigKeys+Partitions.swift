extension ConfigKeys {
    public enum Partitions {
        public static let exchange = ConfigKey(
            "exchange",
            "The exchange for ordered tasks. Its queues are named `<exchange>.0`, `<exchange>.1` and so on. Default: "
                + "ai.tasks."
        )
        public static let count = ConfigKey(
            "count",
            "Number of partitions, 1 to 1000. Change it only while all partitions are empty. Default: 10."
        )
        public static let routes = ConfigKey(
            "routes",
            "Names or patterns of the tasks that Chard routes by agent ID. Default: only tasks sent with an explicit "
                + "agent ID."
        )
        public static let agent = ConfigKey(
            "agent",
            "The name of the keyword argument or header that contains the agent ID. Default: agent_id."
        )
        public static let concurrency = ConfigKey(
            "concurrency",
            "Number of a partition's tasks that run at once, 1 to 65535. Above 1, an agent's tasks can run out of "
                + "order. Default: 1."
        )
        public static let prefetch = ConfigKey(
            "prefetch",
            "Number of messages that a worker holds per partition: 0 (unlimited), or from `concurrency` to 65535. "
                + "Default: 16."
        )
        public static let heartbeat = ConfigKey(
            "heartbeat",
            "Time between a worker's heartbeats in Redis, 100ms to 1m. Default: 1s."
        )
        public static let expires = ConfigKey(
            "expires",
            "Time without a heartbeat after which a worker's partitions are reassigned, from three heartbeats to 1h. "
                + "Default: 5s."
        )
        public static let keyPrefix = ConfigKey(
            "key_prefix",
            "Prefix for the Redis keys. Deployments that share Redis but not a broker need different prefixes. "
                + "Default: `chard:partitions:`."
        )
        public static let all =
            [exchange, count, routes, agent, concurrency, prefetch, heartbeat, expires, keyPrefix]
            + [
                Queue.priority, Queue.delivery, Queue.maxDeliveries, Queue.softTimeLimit, Queue.timeLimit, Queue.retry,
                Queue.rejectOnWorkerLost, Queue.deadLetter, Queue.type, Queue.replication, Queue.messageTTL,
                Queue.maxLength,
            ]
    }
}
