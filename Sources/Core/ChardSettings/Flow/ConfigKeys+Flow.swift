extension ConfigKeys.Task {
    public static let concurrency = ConfigKey(
        "concurrency",
        "Concurrency limit across all workers, enforced with Redis: a number, or a map with `limit`, `key` and `name`. "
            + "Default: none."
    )
    public static let unique = ConfigKey(
        "unique",
        "Deduplication: true, or a map with `key`, `while` and `for`. A duplicate of a queued or running task is "
            + "dropped and gets that task's result. Default: none."
    )
    public static let debounce = ConfigKey(
        "debounce",
        "Runs only the last task of a burst, after a quiet period: a duration, or a map with `wait`, `key` and "
            + "`at_most`. Default: none."
    )
    public static let throttle = ConfigKey(
        "throttle",
        "Limits starts across all workers: a rate, or a map with `rate`, `key`, `name` and `cost`. Default: none."
    )
    /// All keys of a task that configure flow control.
    package static let flow = [concurrency, unique, debounce, throttle, ConfigKeys.Queue.fair]
}

extension ConfigKeys.Queue {
    public static let fair = ConfigKey(
        "fair",
        "Shares the queue's run time between customers: an argument, or a map with `key` and `weights`. Default: none."
    )
}

extension ConfigKeys {
    /// The keys of a task's `concurrency`.
    public enum TaskConcurrency {
        public static let limit = ConfigKey(
            "limit",
            "Maximum number of these tasks that run at once across all workers, 1 to 1000000."
        )
        public static let key = ConfigKey(
            "key",
            "The arguments whose values each get their own limit: positions, or names such as customer_id or "
                + "order.customer. Default: one limit for all calls."
        )
        public static let name = ConfigKey("name", "Tasks with the same name share the limit. Default: none.")
        public static let all = [limit, key, name]
    }

    /// The keys of a task's `throttle`.
    public enum TaskThrottle {
        public static let rate = ConfigKey("rate", "One or more rates, such as [10/s, 5000/h, 150/15m].")
        public static let key = ConfigKey("key", "The arguments whose values each get their own budget.")
        public static let name = ConfigKey("name", "Tasks with the same name share the budget. Default: the task's.")
        public static let cost = ConfigKey("cost", "What one start uses: a number, or an argument's name. Default: 1.")
        public static let all = [rate, key, name, cost]
    }

    /// The keys of a task's or a queue's `fair`.
    public enum Fair {
        public static let key = ConfigKey("key", "The arguments that identify a customer, or the header tenant_id.")
        public static let weights = ConfigKey(
            "weights",
            "Relative shares by the key's value, 0.001 to 1000. Default: 1.",
            isScalar: false
        )
        public static let all = [key, weights]
    }

    /// The keys of a task's `unique`.
    public enum TaskUnique {
        public static let key = ConfigKey("key", "The arguments that identify duplicates. Default: all arguments.")
        public static let stage = ConfigKey(
            "while",
            "How long duplicates are dropped: until the first task starts (waiting), until it finishes (running), or "
                + "for the whole `for` interval (period). Default: running."
        )
        public static let time = ConfigKey(
            "for",
            "Maximum time for which a queued task blocks duplicates, 1s to 365d. Default: 1h."
        )
        public static let all = [key, stage, time]
    }

    /// The keys of a task's `debounce`.
    public enum TaskDebounce {
        public static let key = ConfigKey(
            "key",
            "The arguments whose values are debounced independently. Default: all calls form one burst."
        )
        public static let wait = ConfigKey("wait", "The quiet period after which the last task runs, 50ms to 7d.")
        public static let atMost = ConfigKey(
            "at_most",
            "Time after which a task runs even if the burst continues, up to 7d. Default: no maximum."
        )
        public static let all = [key, wait, atMost]
    }
}
