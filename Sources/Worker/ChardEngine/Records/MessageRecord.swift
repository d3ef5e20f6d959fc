/// What is known about the other deliveries and copies of a message, and the decision whether its task may start.
///
/// The decision is pure. It asks for each fact when it needs it, so a message that arrives for the first time costs no
/// request. ``RecordReader`` finds the facts, and ``RecordGate`` carries the decision out.
struct MessageRecord: Sendable, Hashable {
    /// What a delivery says about itself.
    struct Arrival: Sendable, Hashable {
        /// Whether it competes with its copies for a `MessageToken`.
        var needsClaim = false
        /// Whether its task may have started before.
        var isRepeat = false
        /// Whether a sender without tokens may have sent it before.
        var isResent = false
        /// Whether its task ID is a UUID. Messages with another ID are often identical.
        var hasUniqueID = false
        /// Whether its sender has made it different from all other messages.
        var hasTag = false
        /// Whether its receipt is written before its task starts, so that the task starts at most once.
        var hasEarlyReceipt = false
        var maxStarts = 1
    }

    enum Fact: Sendable, Hashable {
        case claim
        case starts
        case receipt
    }

    enum Decision: Sendable, Hashable {
        /// The record lacks this fact.
        case read(Fact)
        /// `isIDReused` is true if the stored outcome is that of an earlier message with the same task ID.
        case run(isIDReused: Bool)
        case skip(Reason)
        case deadLetter(starts: Int)
    }

    /// Why a delivery is skipped.
    enum Reason: Sendable, Hashable {
        /// Another copy of the message has its token.
        case copy
        /// An earlier delivery has started, and was acknowledged early.
        case started
        case ended(StartCount.Outcome)
    }

    /// Whether this copy has the message's token.
    var hasClaim: Bool?
    var starts: StartCount?
    /// Whether the message had a ``Receipt``, which this delivery has taken.
    var hasReceipt: Bool?

    func decide(_ arrival: Arrival) -> Decision {
        if arrival.needsClaim {
            guard let hasClaim else { return .read(.claim) }
            guard hasClaim else { return .skip(.copy) }
        }
        guard arrival.isRepeat else { return .run(isIDReused: false) }
        if arrival.hasEarlyReceipt {
            guard let hasReceipt else { return .read(.receipt) }
            if hasReceipt { return .skip(.started) }
        }

        guard let starts else { return .read(.starts) }
        // An outcome is stored under the task's ID, so it may be that of another message.
        let outcome = arrival.hasUniqueID || arrival.hasTag ? starts.outcome : nil
        if let outcome {
            if arrival.isResent, arrival.hasUniqueID { return .skip(.ended(outcome)) }
            guard let hasReceipt else { return .read(.receipt) }
            if hasReceipt { return .skip(.ended(outcome)) }
        }
        guard starts.number <= arrival.maxStarts else { return .deadLetter(starts: starts.number) }
        return .run(isIDReused: outcome != nil)
    }
}
