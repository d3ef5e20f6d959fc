import ChardIO

/// Fetches the messages of one queue for one channel.
final class RedisConsumer {
    /// Stands in for an unlimited prefetch, because one script returns all messages of a worker that has died.
    static let maxPrefetch = 10_000
    private static let maxBatchCount = 500
    private static let maxBatchBytes = 4 << 20

    let queue: String
    let tag: String
    /// The channel cancels its consumers before it closes, so it always outlives them.
    unowned let channel: RedisChannel
    /// What follows each message in its record in `unacked`.
    let recordEnd: [UInt8]
    /// The keys of the queue's lists, in the order in which they are served.
    let lists: [String]
    private let prefetch: Int
    /// Only the oldest consumer of a partition gets messages.
    var isExclusive = false
    /// How many of its messages can run at once; nil if that is unknown.
    var concurrency: Int?
    var needsAcknowledgement = true
    var isCancelled = false
    /// Set if it fetches only once, for ``ConsumerConnection/fetch(from:id:channel:)``.
    var fetchID: UInt32?
    /// The prefetch that the consumer shares with others, if any.
    var window: RedisWindow?
    var priority = 0
    /// The fetches since it last had its turn in the shared window.
    var skippedFetches = 0
    /// Set while a queue of a higher rank has messages but no room. That queue's next fetch includes this one.
    var isHeldBack = false
    private var heldCount = 0
    /// Due messages have a window of their own, so that a backlog does not keep them out.
    private var heldDueCount = 0
    /// Acknowledgements that Redis's counter does not include yet.
    var finishedCount = 0
    /// Grows while messages are small, so that one call does not read a whole prefetch of large ones.
    private var batchLimit = 16
    /// Whether the queue may have messages for it.
    var wantsFetch = true
    /// Whether it is the first idle consumer, which watches the lists for all of them.
    var isWatching = false
    /// Whether Redis has been asked to report changes of the lists since the last fetch.
    var isTracked = false
    /// Whether it is among the idle consumers in Redis.
    var isInLine = false
    /// Whether a delayed message may be due, so that it fetches although its prefetch is full.
    var hasDueMessages = false
    /// When a delayed message is due.
    var nextDueCheck = MonotonicTime.distantFuture
    /// When to check the lists again, on a server that does not report changes of keys.
    var nextPoll = MonotonicTime.distantFuture

    init(_ queue: String, tag: String, channel: RedisChannel, keys: RedisKeys) {
        self.queue = queue
        self.tag = tag
        self.channel = channel
        recordEnd = RedisLease.recordEnd(for: queue)
        lists = keys.lists(of: queue)
        prefetch = channel.prefetch == 0 ? Self.maxPrefetch : channel.prefetch
    }

    /// How many messages to ask for now.
    var wanted: Int {
        guard wantsFetch || hasDueMessages else { return 0 }
        return max(0, min(prefetch - heldCount, batchLimit, window?.room ?? .max))
    }

    /// How many due messages to ask for now.
    var dueWanted: Int { max(0, min(prefetch - heldDueCount, batchLimit)) }

    /// Whether the next round must include a fetch for this consumer.
    var needsFetch: Bool {
        if wanted > 0, !isHeldBack { return true }
        if hasDueMessages, dueWanted > 0 { return true }
        // An idle consumer whose shared window has filled up must pass its turn on.
        return wantsFetch && isInLine
    }

    func countHeld(_ change: Int, isDue: Bool) {
        if isDue {
            heldDueCount += change
        } else {
            heldCount += change
            window?.heldCount += change
        }
    }

    /// Whether it holds so many messages that no slot runs out of work while a fetch waits a little.
    var hasEnoughWork: Bool { heldCount > max(2 * (concurrency ?? prefetch), prefetch / 2) }

    /// Clears every reason to fetch, because a fetch is being sent. Its reply decides what the consumer does next.
    func noteFetchSent() {
        wantsFetch = false
        hasDueMessages = false
        isWatching = false
        nextDueCheck = .distantFuture
        nextPoll = .distantFuture
        isHeldBack = false
    }

    /// Makes the consumer fetch its due messages, because `nextDueCheck` has passed.
    func noteDueTimeReached() {
        hasDueMessages = true
        nextDueCheck = .distantFuture
    }

    /// Adapts the size of the next batch to the size of these messages.
    func noteBatch(count: Int, bytes: Int) {
        guard count > 0 else { return }
        let averageBytes = max(1, bytes / count)
        batchLimit = max(1, min(Self.maxBatchCount, batchLimit * 2, Self.maxBatchBytes / averageBytes))
    }
}
