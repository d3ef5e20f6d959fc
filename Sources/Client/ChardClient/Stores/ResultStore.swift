package import CeleryProtocol

/// Stores the states of tasks, and what a worker needs to handle a redelivered message.
///
/// The broker may deliver a message twice, but its result and its part of a chord must count once.
/// `docs/reference/guarantees.md` states that guarantee.
package protocol ResultStore: ResultBackend, ResultReader {
    // MARK: States

    /// Stores a state, unless the task has succeeded, or has ended since the run of this state began.
    func store(_ document: ResultDocument) async throws
    /// Deletes a task's state.
    func forget(_ id: String) async throws
    /// Whether a client has asked the task to stop, by storing the state ABORTED.
    func isAborted(_ id: String) async throws -> Bool

    // MARK: Starts

    /// Counts a start of a redelivered message, so that one that keeps crashing its worker can be dead-lettered.
    ///
    /// - Parameter start: Identifies the start, so that repeating a request changes nothing.
    func countStart(_ start: String, of message: MessageIdentity) async throws -> StartCount
    /// Removes a start that did not end in a crash from the count. Nil stands for the first delivery, which counts
    /// implicitly.
    func uncountStart(_ start: String?, of message: MessageIdentity) async throws
    /// Deletes the count of a message that has been acknowledged.
    func forgetStarts(of message: MessageIdentity) async throws
    /// Records that this attempt has sent a retry, so that a redelivery does not send another.
    func markRetried(_ message: MessageIdentity) async throws
    /// Whether an attempt with the message's ID and retry count has sent a retry.
    func wasRetried(_ message: MessageIdentity) async throws -> Bool

    // MARK: Receipts

    /// Adds a ``Receipt``, which records that a message has finished and may not be acknowledged yet.
    ///
    /// Most receipts bypass this method, and are added in batches on the worker's own connection.
    func addReceipt(_ receipt: UInt64) async throws
    func hasReceipt(of message: MessageIdentity) async throws -> Bool
    /// Removes the message's receipt, unless it is younger than `age`.
    func takeReceipt(of message: MessageIdentity, olderThan age: Duration) async throws -> Receipt

    // MARK: Groups and chords

    /// Saves groups and sets the sizes of chords, before their tasks are published.
    ///
    /// - Parameter isForTask: Whether a task cannot finish without them, so that a full server should accept them.
    func prepare(groups: [ResultTuple], chords: [(group: String, size: Int)], isForTask: Bool) async throws
    /// The stored JSON of a saved group.
    func groupDocument(_ id: String) async throws -> [UInt8]?
    func deleteGroup(_ id: String) async throws
    /// Makes the chord wait for one more part.
    func growChord(_ group: String) async throws
    /// Counts a part once. The caller that completes the count gets a lease on publishing the body.
    ///
    /// - Parameter token: Identifies the caller as the holder of that lease.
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
