import ChardIO

/// The acknowledgements of one channel that the broker is not yet known to have handled. Decides only; ``Acknowledgements`` acts.
struct Confirmations {
    struct Pending {
        var receipts: [UInt64] = []
        var cleanups: [Cleanup] = []

        var isEmpty: Bool { receipts.isEmpty && cleanups.isEmpty }
    }

    /// Under load, one ping covers the acknowledgements of this many nanoseconds.
    private static let spacing: Int64 = 10_000_000

    /// The opening of the channel that they belong to.
    let epoch: Int
    private var unasked = Pending()
    private var asked = Pending()
    private var nextPing = MonotonicTime(nanoseconds: 0)

    init(epoch: Int) { self.epoch = epoch }

    var isEmpty: Bool { unasked.isEmpty && asked.isEmpty }
    var cleanups: [Cleanup] { asked.cleanups + unasked.cleanups }

    /// When the next ping is due; nil if none is needed, or one is under way.
    var due: MonotonicTime? { unasked.isEmpty || !asked.isEmpty ? nil : nextPing }

    mutating func add(receipt: UInt64?, cleanup: Cleanup?) {
        if let receipt { unasked.receipts.append(receipt) }
        if let cleanup { unasked.cleanups.append(cleanup) }
    }

    /// A ping follows everything that was added so far.
    mutating func pinged(at now: MonotonicTime) {
        swap(&unasked, &asked)
        nextPing = now.advanced(byNanoseconds: Self.spacing)
    }

    mutating func takeConfirmed() -> Pending { exchange(&asked, with: Pending()) }
}
