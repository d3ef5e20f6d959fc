package import CeleryProtocol

/// Task states, and the counters that make a redelivery count once (G4).
package protocol ResultStore: ResultBackend, ResultReader {
    /// Stores a state, unless the task has succeeded, or has ended since the run of this state began.
    func store(_ document: ResultDocument) async throws
    func forget(_ id: String) async throws
    func isAborted(_ id: String) async throws -> Bool

    /// Counts a start of a redelivered message.
    ///
    /// - Parameters:
    ///   - start: Identifies the start, so that repeating a request changes nothing.
    ///   - unlessFinished: Whether to count nothing if some message with its ID has finished.
    /// - Returns: The number of this start. It is 0 if a SUCCESS is stored under the message's ID, and -1 if that
    ///   attempt has sent a retry.
    func countStart(_ start: String, of message: MessageIdentity, unlessFinished: Bool) async throws -> Int
    /// Removes a start that did not end in a crash from the count. Nil stands for the first delivery, which counts
    /// implicitly.
    func uncountStart(_ start: String?, of message: MessageIdentity) async throws
    func forgetStarts(of message: MessageIdentity) async throws
    func markRetried(_ message: MessageIdentity) async throws
    /// Whether an attempt with the message's ID and retry count has sent a retry.
    func wasRetried(_ message: MessageIdentity) async throws -> Bool

    /// Adds a ``Receipt``. Most receipts bypass this method, and are added in batches on the worker's own connection.
    func addReceipt(of message: MessageIdentity) async throws
    func hasReceipt(of message: MessageIdentity) async throws -> Bool
    /// Removes the message's receipt, unless it is younger than `age`.
    func takeReceipt(of message: MessageIdentity, olderThan age: Duration) async throws -> Receipt

    /// Saves groups and sets the sizes of chords, before their tasks are published.
    func prepare(groups: [ResultTuple], chords: [(group: String, size: Int)]) async throws
    /// The stored JSON of a saved group.
    func groupDocument(_ id: String) async throws -> [UInt8]?
    func deleteGroup(_ id: String) async throws
    /// Makes the chord wait for one more part.
    func growChord(_ group: String) async throws
    /// Counts a part once. The caller that completes the count gets a lease on publishing the body.
    func count(_ part: ChordPart, token: String) async throws -> ChordCount
    /// The counted parts in order, as stored.
    func chordParts(_ group: String) async throws -> [[UInt8]?]
    /// Renews the lease on publishing a chord's body.
    ///
    /// - Returns: Whether the lease is still the caller's.
    func extendChordLease(_ group: String, token: String) async throws -> Bool
    /// Records that the chord's body was published.
    func finishChord(_ group: String, token: String) async throws
    /// Records that the chord's body will never run.
    func abandonChord(_ group: String) async throws
}

extension ResultStore {
    package func store(_ document: ResultDocument, for message: TaskMessage?) async throws { try await store(document) }
    package func ensureChordsAllowed() {}
}

/// A finished task of a chord's header.
package struct ChordPart: Sendable {
    package var group: String
    package var task: String
    package var index: Int?
    /// `[1, id, state, result]`, as Celery stores it.
    package var json: [UInt8]
    /// Whether the task's message was never delivered before.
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
    /// The caller publishes the body.
    case ours
    /// Another worker is publishing the body.
    case others
}
