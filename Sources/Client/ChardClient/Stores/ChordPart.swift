/// A finished task of a chord's header.
package struct ChordPart: Sendable {
    package var group: String
    package var task: String
    package var index: Int?
    /// `[1, id, state, result]`, as Celery stores it.
    package var json: [UInt8]
    /// Whether this is the first delivery of the task's message.
    package var isFirst: Bool
    /// The size that senders before Celery 5.1 put into the body.
    package var size: Int?

    package init(group: String, task: String, index: Int? = nil, json: [UInt8], isFirst: Bool, size: Int? = nil) {
        self.group = group
        self.task = task
        self.index = index
        self.json = json
        self.isFirst = isFirst
        self.size = size
    }
}

/// The state of a chord after one of its parts was counted.
package enum ChordCount: Sendable, Hashable {
    /// Parts are missing, or the chord has failed.
    case incomplete
    /// The body was published earlier.
    case done
    /// All parts have finished, and the caller has acquired the lease on publishing the body.
    case ours
    /// All parts have finished, and another worker holds that lease.
    case others
}
