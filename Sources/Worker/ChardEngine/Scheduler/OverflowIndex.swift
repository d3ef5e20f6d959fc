import CeleryProtocol

/// Knows for which lines this worker has parked messages that are still in one overflow queue.
///
/// The messages of one priority leave that queue in order. So a line has none left once a later message has been read,
/// even if another worker or a purge has taken them. Only a line's hash is stored, because there may be millions. A
/// collision parks a message that could have started.
struct OverflowIndex {
    /// Where a message is in the overflow queue.
    struct Position: Sendable {
        var priority: Int
        /// When the message was parked, in microseconds since 1970. A worker uses no value twice.
        var time: Int64

        init(priority: Int, time: Int64) {
            self.priority = priority
            self.time = time
        }

        init(of entry: PriorityDispatch.Entry, time: Int64) {
            let properties = entry.batch.deliveries[entry.index].properties
            let priority = BasicProperties.priority(in: entry.batch.bytes, range: properties) ?? 0
            self.init(priority: Int(priority), time: time)
        }
    }

    /// The messages of one priority.
    private struct Messages {
        /// The time of each line's last message, by the line's hash.
        var lastOfLine: [Int: Int64] = [:]
        var lastParked: Int64 = 0
        var lastRead: Int64 = 0
        /// The size of `lastOfLine` at which it is pruned.
        var pruningSize = OverflowIndex.minPruningSize
    }

    private static let minPruningSize = 1024

    private var byPriority: [Int: Messages] = [:]

    /// Whether all messages that this worker has parked have left the queue.
    var isEmpty: Bool { byPriority.values.allSatisfy { $0.lastParked <= $0.lastRead } }

    /// How many lines are stored, including those that have not been pruned yet.
    var size: Int { byPriority.values.reduce(0) { $0 + $1.lastOfLine.count } }

    func contains(_ key: LineKey) -> Bool {
        let hash = key.hashValue
        return byPriority.values.contains { $0.lastOfLine[hash, default: 0] > $0.lastRead }
    }

    /// Records that a message was parked.
    ///
    /// - Parameter held: The lines whose messages may still return to the queue, and which are therefore not pruned.
    mutating func add(_ key: LineKey, at position: Position, held: some Sequence<LineKey>) {
        var messages = byPriority.removeValue(forKey: position.priority) ?? Messages()
        if messages.lastOfLine.count >= messages.pruningSize {
            let heldHashes = Set(held.map(\.hashValue))
            let lastRead = messages.lastRead
            messages.lastOfLine = messages.lastOfLine.filter { $0.value > lastRead || heldHashes.contains($0.key) }
            messages.pruningSize = max(Self.minPruningSize, 2 * messages.lastOfLine.count)
        }
        let hash = key.hashValue
        messages.lastOfLine[hash] = max(position.time, messages.lastOfLine[hash, default: 0])
        messages.lastParked = max(position.time, messages.lastParked)
        byPriority[position.priority] = messages
    }

    mutating func markRead(at position: Position) {
        byPriority[position.priority, default: Messages()].lastRead = position.time
    }

    /// Records that the queue was found empty.
    mutating func markAllRead() {
        for (priority, time) in byPriority.mapValues(\.lastParked) { byPriority[priority]?.lastRead = time }
    }

    /// Records that messages which were read have returned to the front of the queue.
    mutating func rewind() {
        for priority in Array(byPriority.keys) { byPriority[priority]?.lastRead = 0 }
    }
}
