import Synchronization

/// What may be done with a queue's messages that have not started.
extension Lane {
    /// Whether the queue's tasks may wait in a holding queue. Otherwise they wait in the prefetch window.
    ///
    /// A holding queue would exempt them from their queue's TTL, maximum length or single active consumer, which every
    /// partition has. A worker's own broadcast queue expires soon after the worker.
    var mayPark: Bool { queue.broadcast == nil && !isPartition && !isRestricted.load(ordering: .relaxed) }

    /// Whether the worker may cancel its consumer to leave messages to idle workers. It may not if the queue would then
    /// pass to another consumer or be deleted, or could drop a requeued message.
    var mayYield: Bool { isShared && !queue.isAutoDeleted && mayPark }

    /// Whether a new consumer may take the place of the current one. It may not if the queue would pass to another
    /// worker, or be deleted.
    var mayReplaceConsumer: Bool {
        let hasSingleConsumer = isPartition || queue.arguments["x-single-active-consumer"] == .bool(true)
        return queue.broadcast != nil || !(hasSingleConsumer || queue.isAutoDeleted)
    }

    /// Records whether the broker applies a TTL, a maximum length or a single active consumer to the queue.
    ///
    /// - Returns: Whether that has changed.
    package func setRestricted(_ isOn: Bool) -> Bool { isRestricted.exchange(isOn, ordering: .relaxed) != isOn }
}

extension QueueSettings {
    /// Whether the settings give the queue a TTL, a maximum length or a single active consumer.
    package var isRestricted: Bool {
        messageTTL != nil || maxLength != nil || arguments["x-single-active-consumer"] == .bool(true)
            || ["x-message-ttl", "x-max-length", "x-max-length-bytes"].contains { arguments[$0] != nil }
    }
}
