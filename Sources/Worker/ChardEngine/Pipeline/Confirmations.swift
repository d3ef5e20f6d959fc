import ChardIO

/// The acknowledgements of one channel that the broker has not confirmed yet.
///
/// The broker handles a channel's requests in order, so its reply to a ping confirms all earlier acknowledgements. This
/// type has no I/O: ``Acknowledgements`` sends the pings.
struct Confirmations {
    /// The work that waits for a confirmation.
    struct Pending {
        var receipts: [UInt64] = []
        var cleanups: [Cleanup] = []
        /// The tasks that may start only if the channel is still open.
        var starts: [Outbox.Item] = []

        var isEmpty: Bool { receipts.isEmpty && cleanups.isEmpty && starts.isEmpty }
    }

    /// The least time between two pings, in nanoseconds. Under load, one ping covers many acknowledgements.
    private static let pingInterval: Int64 = 10_000_000

    /// Identifies the opening of the channel on which the acknowledgements were sent.
    let epoch: Int
    private var awaitingPing = Pending()
    private var awaitingReply = Pending()
    private var nextPing = MonotonicTime(nanoseconds: 0)

    init(epoch: Int) { self.epoch = epoch }

    var isEmpty: Bool { awaitingPing.isEmpty && awaitingReply.isEmpty }
    var cleanups: [Cleanup] { awaitingReply.cleanups + awaitingPing.cleanups }
    var starts: [Outbox.Item] { awaitingReply.starts + awaitingPing.starts }

    /// When the next ping is due. Nil if none is needed, or one is under way.
    var due: MonotonicTime? {
        guard !awaitingPing.isEmpty, awaitingReply.isEmpty else { return nil }
        return awaitingPing.starts.isEmpty ? nextPing : MonotonicTime(nanoseconds: 0)
    }

    mutating func add(start: Outbox.Item) { awaitingPing.starts.append(start) }

    mutating func add(receipt: UInt64?, cleanup: Cleanup?) {
        if let receipt { awaitingPing.receipts.append(receipt) }
        if let cleanup { awaitingPing.cleanups.append(cleanup) }
    }

    /// Records a ping, which covers everything that was added so far.
    mutating func pinged(at now: MonotonicTime) {
        swap(&awaitingPing, &awaitingReply)
        nextPing = now.advanced(byNanoseconds: Self.pingInterval)
    }

    /// Removes and returns what the last ping covered, when its reply has arrived.
    mutating func takeConfirmed() -> Pending { exchange(&awaitingReply, with: Pending()) }
}
