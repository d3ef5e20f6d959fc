import ChardIO

/// Fetches the messages of one queue for one channel.
final class RedisConsumer {
    /// Stands in for an unlimited prefetch, because one script returns all messages of a worker that has died.
    private static let maxPrefetch = 10_000
    private static let maxBatch = 500

    let queue: String
    let tag: String
    /// Its channel cancels it before it closes.
    unowned let channel: RedisChannel
    let recordEnd: [UInt8]
    let lists: [String]
    private let prefetch: Int
    /// Only the oldest consumer of a partition gets messages.
    var isExclusive = false
    /// How many of its messages can run at once; nil if that is unknown.
    var concurrency: Int?
    var needsAcknowledgement = true
    var isCancelled = false
    var heldCount = 0
    /// Acknowledgements that Redis's counter does not include yet.
    var finishedCount = 0
    /// Grows while messages are small, so that one call does not read a whole prefetch of large ones.
    private var batchLimit = 16
    /// Whether the queue may have messages for it.
    var wantsFetch = true
    /// Whether it is the first idle consumer, and whether Redis has been asked to report changes of the lists since.
    var isWatching = false
    var isTracked = false
    /// When a delayed message is due.
    var nextLook = MonotonicTime.distantFuture
    /// For servers that do not report changes of keys.
    var nextPoll = MonotonicTime.distantFuture

    init(_ queue: String, tag: String, channel: RedisChannel, keys: RedisKeys) {
        (self.queue, self.tag, self.channel) = (queue, tag, channel)
        (recordEnd, lists) = (RedisLease.recordEnd(for: queue), keys.lists(of: queue))
        prefetch = channel.prefetch == 0 ? Self.maxPrefetch : channel.prefetch
    }

    /// How many messages to ask for now.
    var wanted: Int { wantsFetch ? max(0, min(prefetch - heldCount, batchLimit)) : 0 }

    /// Whether it holds so many messages that no slot runs out of work while a fetch waits a little.
    var isStocked: Bool { heldCount > max(2 * (concurrency ?? prefetch), prefetch / 2) }

    func noteBatch(count: Int, bytes: Int) {
        guard count > 0 else { return }
        batchLimit = max(1, min(Self.maxBatch, batchLimit * 2, (4 << 20) / max(1, bytes / count)))
    }
}
