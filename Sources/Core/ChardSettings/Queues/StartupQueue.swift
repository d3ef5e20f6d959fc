extension QueueSettings {
    static let startupExchange = "chard.startup"

    /// A new queue for one worker's `health.startup_task`. The broker deletes it soon after its consumer is gone.
    package static func forStartup() -> QueueSettings {
        var queue = QueueSettings(name: "\(startupExchange).\(TaskID.make())")
        queue.broadcast = startupExchange
        queue.exchangeType = .fanout
        queue.concurrency = 1
        queue.prefetch = 1
        queue.deadLetter = false
        queue.retry.maxRetries = 0
        return queue
    }

    package var isForStartup: Bool { broadcast == Self.startupExchange }
}
