import ChardClient
import ChardIO
import ChardStores

/// Results, start counts and chords in memory, under the rules of the Redis scripts.
package struct MemoryResults: WorkerStore {
    package struct State: Sendable {
        /// A task's checkpoint.
        package struct Checkpoint: Sendable {
            /// The fence of the latest start that has used the checkpoint.
            var fence: Int
            package var bytes: [UInt8]?
            /// Tells checkpoints with equal values apart. See `CheckpointWriter.after`.
            var after: String
        }

        /// Each task's current state, by its ID.
        package private(set) var documents: [String: ResultDocument] = [:]
        /// When each state was stored. It is compared with `ResultDocument.runBegan`, and so uses that one's clock.
        private var storedAtMicroseconds: [String: Int64] = [:]
        /// The states that each task has stored while it ran.
        package var progress: [String: [ResultDocument]] = [:]
        /// The IDs of the tasks that have been aborted.
        package var aborted: Set<String> = []
        var starts: [MessageIdentity: Starts] = [:]
        /// When each receipt was written, by `MemoryServers.now`.
        package var receipts: [UInt64: Int] = [:]
        package var runs = MemoryRunRecords.State()
        var leases: [String: LeaseRecord] = [:]
        /// The attempts that have sent a retry.
        var retried: Set<Attempt> = []
        var tokens = TokenTable()
        /// The JSON of each saved group result.
        var groups: [String: [UInt8]] = [:]
        var chords: [String: MemoryChord] = [:]
        package var checkpoints: [String: Checkpoint] = [:]
        /// The last checkpoints of tasks that have ended, for tests to look at.
        package var droppedCheckpoints: [String: [UInt8]] = [:]
        /// The steps of `once`, by owner and name.
        var steps = MemoryOnce.Steps()

        /// Stores a state, unless a final state takes precedence over it.
        package mutating func store(_ document: ResultDocument) {
            let id = document.taskID
            // A test aborts a task at any moment, so its next progress report must not hide that.
            if document.status == .aborted { aborted.insert(id) }
            guard mayStore(document) else { return }
            documents[id] = document
            storedAtMicroseconds[id] = WallClock.microseconds
        }

        /// A SUCCESS is never replaced, and another final state only by a run that began after it was stored.
        private func mayStore(_ document: ResultDocument) -> Bool {
            guard let stored = documents[document.taskID]?.status else { return true }
            if stored == .success { return false }
            guard stored.isReady, let runBegan = document.runBegan else { return true }
            return storedAtMicroseconds[document.taskID, default: 0] <= runBegan
        }

        mutating func forget(_ id: String) {
            documents[id] = nil
            aborted.remove(id)
        }
    }

    private static let pollInterval = Duration.milliseconds(10)

    let link: MemoryLink
    /// Whether the store supports leases. Without them, a leased task is delivered like any other.
    var hasLeases = false

    /// Runs a request on the state, as one script of Redis would. `now` is in milliseconds.
    func perform<Value: Sendable>(_ body: (inout State, _ now: Int) -> Value) async throws -> Value {
        try await link.redis { servers in servers.results { body(&$0, servers.now) } }
    }

    // MARK: States

    package func store(_ document: ResultDocument) async throws {
        try await perform { state, _ in state.store(document) }
    }

    package func store(_ document: ResultDocument, for message: TaskMessage?) async throws {
        try await perform { state, _ in
            if message != nil, !document.status.isReady {
                state.progress[document.taskID, default: []].append(document)
            }
            state.store(document)
        }
    }

    package func forget(_ id: String) async throws { try await perform { state, _ in state.forget(id) } }

    package func isAborted(_ id: String) async throws -> Bool {
        try await perform { state, _ in state.aborted.contains(id) }
    }

    package func meta(of id: String) async throws -> ResultMeta? {
        guard let document = try await perform({ state, _ in state.documents[id] }) else { return nil }
        var stamp = DateStamp()
        return try ResultMeta(json: document.bytes(now: link.servers.clock.wallTime, stamp: &stamp))
    }

    package func ended(_ id: String, timeout: Duration) async throws -> ResultMeta {
        try await poll(id, timeout: timeout) { _ in }
    }

    package func states(of id: String, timeout: Duration) -> AsyncThrowingStream<ResultMeta, any Error> {
        let (stream, continuation) = AsyncThrowingStream<ResultMeta, any Error>.makeStream()
        let polling = link.servers.clock.spawn {
            do {
                _ = try await poll(id, timeout: timeout) { continuation.yield($0) }
                continuation.finish()
            } catch {
                continuation.finish(throwing: error)
            }
        }
        continuation.onTermination = { _ in polling.cancel() }
        return stream
    }

    /// Reads a task's state until it is final, and calls `changed` for each new one.
    private func poll(_ id: String, timeout: Duration, changed: (ResultMeta) -> Void) async throws -> ResultMeta {
        var last: ResultMeta?
        var waited = Duration.zero
        while true {
            if let meta = try await meta(of: id) {
                if meta.status != last?.status || meta.result != last?.result { changed(meta) }
                if meta.status.isReady { return meta }
                last = meta
            }
            guard waited < timeout else { throw CeleryError.timedOut("waiting for task \(id)") }
            try await link.servers.clock.sleep(for: Self.pollInterval)
            waited += Self.pollInterval
        }
    }

    // MARK: Tokens

    package func claim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await perform { state, _ in state.tokens.claim(token, of: key) }
    }

    package func mayClaim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await perform { state, _ in state.tokens.mayClaim(token, of: key) }
    }

    package func assign(_ names: [(key: String, name: String)]) async throws {
        try await perform { state, now in state.tokens.assign(names, now: now) }
    }

    package func takeName(of key: String, olderThan age: Duration) async throws -> AssignedName {
        try await perform { state, now in state.tokens.takeName(of: key, olderThan: age, now: now) }
    }

    package func forget(_ name: String, of key: String) async throws {
        try await perform { state, _ in state.tokens.forget(name, of: key) }
    }

    // MARK: Ledgers

    package func checkpoints(_ settings: WorkerSettings) -> any CheckpointLedger {
        MemoryCheckpoints(results: self, limit: settings.checkpointLimit)
    }

    package var onceLedger: any OnceLedger { MemoryOnce(results: self) }

    package func leases(_ configuration: WorkerConfiguration) -> (any LeaseLedger)? {
        hasLeases ? MemoryLeases(results: self, duration: configuration.worker.leaseDuration) : nil
    }
}
