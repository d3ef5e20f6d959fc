/// Broadcast tasks, like kombu's `Broadcast`. A fanout exchange copies a task to each bound queue, so each worker needs
/// its own queue.
extension QueueSettings {
    private static let prefix = "bcast."
    private static let broadcastExpiryMilliseconds: Int32 = 120_000

    /// The queue that one worker consumes: this one, or its own if the exchange is a fanout.
    package var ofOneWorker: QueueSettings {
        guard isForEveryWorker, broadcast == nil else { return self }
        var queue = self
        queue.name = Self.prefix + TaskID.make()
        queue.broadcast = name
        return queue
    }

    /// Whether each worker gets a copy of every task.
    package var isForEveryWorker: Bool { exchangeType == .fanout && partition == nil }

    /// The queue's name in settings, logs and tasks.
    package var title: String { broadcast ?? name }

    /// Whether a control command that uses this name refers to this queue.
    package func isCalled(_ name: String) -> Bool { self.name == name || broadcast == name }

    /// Whether a queue of that name belongs to a single worker.
    package static func isOfOneWorker(_ name: String) -> Bool {
        name.hasPrefix(prefix) || name.hasPrefix(startupExchange + ".")
    }

    /// The arguments of a worker's own broadcast queue.
    ///
    /// kombu has the broker delete such a queue with its last consumer. With these arguments, the queue and its
    /// messages survive a lost connection, and expire soon after the worker is gone.
    package var broadcastArguments: [String: QueueArgument] {
        ["x-queue-type": .string("classic"), "x-expires": .integer(Self.broadcastExpiryMilliseconds)]
    }
}
