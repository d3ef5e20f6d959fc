import ChardClient
import ChardIO
import ChardStores

/// Results, start counts and chords in memory, under the rules of the Redis scripts.
package struct MemoryResults: WorkerStore {
    package struct State: Sendable {
        /// The progress of one chord's header.
        struct Chord {
            /// The number of parts that the header was sent with, or nil while that is unknown.
            var size: Int?
            /// The number of parts that tasks have added to the header since.
            var added = 0
            /// The parts that have ended.
            var parts: [(name: String, index: Int, json: [UInt8])] = []
            /// The worker that is sending the chord's body, and when its lease ends.
            var owner: (token: String, until: Int)?
            var isDone = false
        }

        /// Each task's current state, by its ID.
        package private(set) var documents: [String: ResultDocument] = [:]
        /// When each state was stored, in microseconds.
        private var storedAt: [String: Int64] = [:]
        /// The states that each task has stored while it ran.
        package var progress: [String: [ResultDocument]] = [:]
        /// The IDs of the tasks that have been aborted.
        package var aborted: Set<String> = []
        /// For each message, what each start adds to its count of starts.
        var starts: [MessageIdentity: [String: Int]] = [:]
        /// When each receipt was written, in milliseconds.
        package var receipts: [UInt64: Int] = [:]
        var leases: [String: MemoryLeases.Record] = [:]
        /// The attempts that have sent a retry.
        var retried: Set<String> = []
        var tokens = TokenTable()
        /// The JSON of each saved group result.
        var groups: [String: [UInt8]] = [:]
        var chords: [String: Chord] = [:]
        package var checkpoints: [String: (fence: Int, bytes: [UInt8]?, after: String)] = [:]
        /// The last checkpoints of tasks that have ended, for tests to look at.
        package var droppedCheckpoints: [String: [UInt8]] = [:]
        /// The steps of `once`, by owner and name.
        var steps = MemoryOnce.Steps()

        /// Stores a state, unless a SUCCESS is stored, or another final state was stored after this run began.
        package mutating func store(_ document: ResultDocument) {
            let id = document.taskID
            // A test aborts a task at any moment, so its next progress report must not hide that.
            if document.status == .aborted { aborted.insert(id) }
            if let stored = documents[id]?.status {
                if stored == .success { return }
                if stored.isReady, let began = document.runBegan, (storedAt[id] ?? 0) > began { return }
            }
            documents[id] = document
            storedAt[id] = WallClock.microseconds
        }

        mutating func forget(_ id: String) {
            documents[id] = nil
            aborted.remove(id)
        }
    }

    /// For how many milliseconds one worker has the sole right to send a chord's body.
    private static let chordLeaseMilliseconds = 5000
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

    // MARK: Starts

    package func countStart(_ start: String, of message: MessageIdentity, unlessFinished: Bool) async throws -> Int {
        try await perform { state, _ in
            if unlessFinished {
                if state.documents[message.taskID]?.status == .success { return 0 }
                if state.retried.contains(Self.attempt(of: message)) { return -1 }
            }
            state.starts[message, default: [:]][start] = 1
            // The sum begins at 1, because the first delivery counts implicitly.
            return state.starts[message, default: [:]].values.reduce(1, +)
        }
    }

    package func uncountStart(_ start: String?, of message: MessageIdentity) async throws {
        try await perform { state, _ in
            if let start {
                state.starts[message, default: [:]][start] = nil
            } else {
                // This entry cancels the first delivery's implicit count.
                state.starts[message, default: [:]]["first"] = -1
            }
        }
    }

    package func forgetStarts(of message: MessageIdentity) async throws {
        try await perform { state, _ in state.starts[message] = nil }
    }

    package func markRetried(_ message: MessageIdentity) async throws {
        try await perform { state, _ in _ = state.retried.insert(Self.attempt(of: message)) }
    }

    package func wasRetried(_ message: MessageIdentity) async throws -> Bool {
        try await perform { state, _ in state.retried.contains(Self.attempt(of: message)) }
    }

    private static func attempt(of message: MessageIdentity) -> String { "\(message.taskID).\(message.retries)" }

    // MARK: Receipts

    package func addReceipt(of message: MessageIdentity) async throws {
        try await perform { state, now in state.receipts[message.receipt] = now }
    }

    package func hasReceipt(of message: MessageIdentity) async throws -> Bool {
        try await perform { state, _ in state.receipts[message.receipt] != nil }
    }

    package func takeReceipt(of message: MessageIdentity, olderThan age: Duration) async throws -> Receipt {
        try await perform { state, now in
            guard let time = state.receipts[message.receipt], now - time < Receipt.lifetime * 1000 else {
                return .missing
            }
            guard .milliseconds(now - time) >= age else { return .recent }
            state.receipts[message.receipt] = nil
            return .taken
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

    // MARK: Groups and chords

    package func prepare(groups: [ResultTuple], chords: [(group: String, size: Int)]) async throws {
        try await perform { state, _ in
            for group in groups { state.groups[group.id] = JSONWriter.bytes(["result": group.celeryValue]) }
            for (group, size) in chords {
                var chord = state.chords[group] ?? State.Chord()
                chord.size = size
                chord.owner = nil
                chord.isDone = false
                state.chords[group] = chord
            }
        }
    }

    package func groupDocument(_ id: String) async throws -> [UInt8]? {
        try await perform { state, _ in state.groups[id] }
    }

    package func deleteGroup(_ id: String) async throws { try await perform { state, _ in state.groups[id] = nil } }

    package func growChord(_ group: String) async throws { try await chord(group) { chord, _ in chord.added += 1 } }

    package func count(_ part: ChordPart, token: String) async throws -> ChordCount {
        try await chord(part.group) { chord, now in
            if chord.isDone, !part.isFirst { return .done }

            let index = part.index ?? .max
            if !chord.parts.contains(where: { $0.name == part.task && $0.index == index }) {
                chord.parts.append((part.task, index, part.json))
                chord.size = chord.size ?? part.size
            }

            if chord.isDone { return .done }
            guard let size = chord.size, chord.parts.count >= size + chord.added else { return .incomplete }
            guard chord.owner == nil else { return .others }
            chord.owner = (token, now + Self.chordLeaseMilliseconds)
            return .ours
        }
    }

    package func chordParts(_ group: String) async throws -> [[UInt8]?] {
        try await chord(group) { chord, _ in chord.parts.sorted { $0.index < $1.index }.map(\.json) }
    }

    package func extendChordLease(_ group: String, token: String) async throws -> Bool {
        try await chord(group) { chord, now in
            guard !chord.isDone else { return false }
            // A lease that has lapsed can be taken again, unless the chord was abandoned.
            let mayExtend = chord.owner.map { $0.token == token } ?? (chord.size != nil)
            guard mayExtend else { return false }

            chord.owner = (token, now + Self.chordLeaseMilliseconds)
            return true
        }
    }

    package func finishChord(_ group: String, token: String) async throws {
        try await chord(group) { chord, _ in
            if chord.owner?.token == token { chord = State.Chord(isDone: true) }
        }
    }

    package func abandonChord(_ group: String) async throws { try await chord(group) { chord, _ in chord.size = nil } }

    /// Runs one atomic step on a chord, after ending its lease if that has lapsed.
    private func chord<Value: Sendable>(
        _ group: String,
        _ body: (inout State.Chord, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in
            var chord = state.chords[group] ?? State.Chord()
            if let owner = chord.owner, owner.until <= now { chord.owner = nil }
            defer { state.chords[group] = chord }
            return body(&chord, now)
        }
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
