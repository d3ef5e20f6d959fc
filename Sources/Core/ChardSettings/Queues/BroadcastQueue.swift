/// Tasks for every worker: a fanout exchange gives each of its queues a copy, so each worker needs a queue of its own, as with
/// kombu's `Broadcast`.
extension QueueSettings {
    private static let prefix = "bcast."

    /// What one worker consumes: the queue itself, or one of its own at a fanout exchange.
    package var ofOneWorker: QueueSettings {
        guard isForEveryWorker, broadcast == nil else { return self }
        var queue = self
        queue.name = Self.prefix + TaskID.make()
        queue.broadcast = name
        return queue
    }

    /// Whether each worker gets a copy of every task.
    package var isForEveryWorker: Bool { exchangeType == .fanout && partition == nil }

    /// What settings, logs and tasks call the queue.
    package var title: String { broadcast ?? name }

    /// Whether remote control means this queue by that name.
    package func isCalled(_ name: String) -> Bool { self.name == name || broadcast == name }

    /// Whether a queue of that name is a worker's own.
    package static func isOfOneWorker(_ name: String) -> Bool {
        name.hasPrefix(prefix) || name.hasPrefix(startupExchange + ".")
    }

    /// kombu lets the broker delete the queue with its last consumer. This one also survives a lost connection, with what came
    /// meanwhile, and is gone soon after its worker all the same.
    package var broadcastArguments: [String: QueueArgument] {
        ["x-queue-type": .string("classic"), "x-expires": .integer(120_000)]
    }
}
