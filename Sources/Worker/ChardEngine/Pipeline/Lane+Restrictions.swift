import Synchronization

/// What may be done with a lane's messages that have not started.
extension Lane {
    /// Whether its tasks may wait in a holding queue. Otherwise they wait in the prefetch window.
    ///
    /// A holding queue would exempt them from their queue's TTL, maximum length or single active consumer, which every
    /// partition has. A worker's own broadcast queue expires soon after the worker.
    var mayPark: Bool { queue.broadcast == nil && !isPartition && !isRestricted.load(ordering: .relaxed) }

    /// Not if the queue would hand over to another consumer or be deleted, or could drop a message that returns.
    var mayYield: Bool { isShared && !queue.isAutoDeleted && mayPark }

    /// Records whether the broker applies a TTL, a maximum length or a single active consumer to the queue.
    ///
    /// - Returns: Whether that has changed.
    package func setRestricted(_ isOn: Bool) -> Bool { isRestricted.exchange(isOn, ordering: .relaxed) != isOn }
}

extension QueueSettings {
    /// Whether the settings give it a TTL, a maximum length or a single active consumer.
    package var isRestricted: Bool {
        messageTTL != nil || maxLength != nil || arguments["x-single-active-consumer"] == .bool(true)
            || ["x-message-ttl", "x-max-length", "x-max-length-bytes"].contains { arguments[$0] != nil }
    }
}
