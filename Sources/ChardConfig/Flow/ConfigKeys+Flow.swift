extension ConfigKeys.Task {
    public static let concurrency = ConfigKey(
        "concurrency",
        "How many run at once over all workers, by way of Redis, or none (default): a number, or `limit` and `key`."
    )
    public static let unique = ConfigKey(
        "unique",
        "Whether a task is dropped while an equal one waits or runs, and gets its result: true, none (default), or `key`, "
            + "`while` and `for`."
    )
    public static let debounce = ConfigKey(
        "debounce",
        "Of a burst only the last runs, when nothing more has come for this duration, or none (default): a duration, or "
            + "`wait`, `key` and `at_most`."
    )
    package static let flow = [concurrency, unique, debounce]
}

extension ConfigKeys {
    public enum TaskConcurrency {
        public static let limit = ConfigKey("limit", "How many run at once, 1 to 1000000.")
        public static let key = ConfigKey(
            "key",
            "The arguments by whose values they are counted apart: names such as customer_id or order.customer, or positions; "
                + "default: all together."
        )
        public static let all = [limit, key]
    }

    public enum TaskUnique {
        public static let key = ConfigKey("key", "The arguments that make tasks equal; default: all of them.")
        public static let stage = ConfigKey(
            "while",
            "Until the first begins (waiting), until it has ended (running, the default), or for all of the time (period)."
        )
        public static let time = ConfigKey(
            "for",
            "Duration for which a waiting task keeps others away at the longest, 1 s to 365 d, default 1h."
        )
        public static let all = [key, stage, time]
    }

    public enum TaskDebounce {
        public static let key = ConfigKey(
            "key",
            "The arguments by whose values there are bursts apart; default: one burst for all."
        )
        public static let wait = ConfigKey("wait", "Duration for which nothing more has to come, 50 ms to 7 d.")
        public static let atMost = ConfigKey(
            "at_most",
            "Duration after which one runs although more comes, up to 7 d; default: never."
        )
        public static let all = [key, wait, atMost]
    }
}
