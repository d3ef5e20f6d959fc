import ChardIO

/// A task's write to a document. It is recorded with the document, so that a redelivery does not apply it again.
package struct TaskWrite: Sendable {
    package enum Action: Sendable {
        case write([UInt8])
        case delete
        case expire
    }

    /// What must be stored for the write to apply.
    package enum Condition: Sendable, Hashable {
        case any
        case absent
        case version(Int)
    }

    /// Which delivery of its message makes a write. See `state_log.lua`.
    package enum Delivery: String, Sendable {
        case first, resent, `repeat`, stale
    }

    /// Identifies a write. Its ID is the same in every delivery of a message.
    package struct Identity: Sendable {
        package let id: String
        /// Its ID in format 3; empty if no earlier release can have made the write.
        package var formerID = ""
        package var delivery: Delivery

        /// - Parameters:
        ///   - writer: Identifies the message.
        ///   - step: Identifies a series of the message's writes.
        ///   - number: How many writes of that series the run has made to the document.
        ///   - isRepeat: Whether the message may have run before.
        package init(writer: String, step: String, number: Int, isRepeat: Bool) {
            id = Digest.hex(Digest.md5(Array("\(writer)\n\(step)\n\(number)".utf8)).prefix(8))
            delivery = isRepeat ? .repeat : .first
        }
    }

    package enum Outcome: Sendable, Hashable {
        case applied(version: Int, timeToLive: Duration?)
        /// It was applied before. The version is the current one, or 0 if the document is missing.
        case duplicate(version: Int)
        /// The condition does not hold, because this version is stored.
        case refused(version: Int)
        case missing
        /// A later owner has written with this fence.
        case stale(fence: Int)
    }

    package var action: Action
    package var condition: Condition
    package var ttl: Lifetime
    package var identity: Identity
    /// When the worker was last confirmed as the document's owner; 0 if the document has no owner.
    package var fence = 0

    package init(_ action: Action, if condition: Condition, ttl: Lifetime, identity: Identity) {
        self.action = action
        self.condition = condition
        self.ttl = ttl
        self.identity = identity
    }
}

/// A document as a task reads it.
package struct LoadedDocument: Sendable {
    package var document: StateDocument?
    /// Nil if it never expires.
    package var timeToLive: Duration?
    /// Whether the write that was asked about is applied.
    package var isApplied: Bool

    package init(document: StateDocument?, timeToLive: Duration?, isApplied: Bool) {
        self.document = document
        self.timeToLive = timeToLive
        self.isApplied = isApplied
    }
}
