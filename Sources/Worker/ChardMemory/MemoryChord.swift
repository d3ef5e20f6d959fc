import ChardClient
import ChardStores

/// The progress of one chord's header, under the rules of the Redis scripts. Times are in milliseconds.
struct MemoryChord: Sendable {
    /// A part of the header that has ended.
    private struct Part {
        let taskID: String
        let index: Int
        let json: [UInt8]
    }

    /// One worker's sole right to send the chord's body.
    private struct BodyLease {
        static let duration = Duration.seconds(5)

        let token: String
        let expiry: Int

        init(token: String, now: Int) {
            self.token = token
            expiry = now + Self.duration.milliseconds
        }
    }

    /// The number of parts that the header was sent with. It is nil while that is unknown, and in an abandoned chord.
    private var size: Int?
    /// The number of parts that tasks have added to the header since.
    private var addedCount = 0
    private var parts: [Part] = []
    private var lease: BodyLease?
    private var isDone = false

    /// The results of the parts that have ended, in the order of the header.
    var results: [[UInt8]] { parts.sorted { $0.index < $1.index }.map(\.json) }

    /// Prepares the chord for a header that is about to be sent.
    mutating func begin(size: Int) {
        self.size = size
        lease = nil
        isDone = false
    }

    mutating func grow() { addedCount += 1 }

    mutating func abandon() { size = nil }

    /// Counts a part that has ended. The caller that completes the header gets the lease.
    mutating func count(_ part: ChordPart, token: String, now: Int) -> ChordCount {
        if !isDone || part.isFirst { record(part) }
        if isDone { return .done }

        guard let size, parts.count >= size + addedCount else { return .incomplete }
        guard lease == nil else { return .others }
        lease = BodyLease(token: token, now: now)
        return .ours
    }

    private mutating func record(_ part: ChordPart) {
        let index = part.index ?? .max
        guard !parts.contains(where: { $0.taskID == part.task && $0.index == index }) else { return }
        parts.append(Part(taskID: part.task, index: index, json: part.json))
        size = size ?? part.size
    }

    /// Returns false if the caller may no longer send the body.
    mutating func extendLease(token: String, now: Int) -> Bool {
        guard !isDone else { return false }
        if let lease, lease.token != token { return false }
        // A lease that has lapsed can be taken again, unless the chord was abandoned.
        if lease == nil, size == nil { return false }

        lease = BodyLease(token: token, now: now)
        return true
    }

    mutating func removeLapsedLease(now: Int) {
        if let lease, lease.expiry <= now { self.lease = nil }
    }

    /// Drops the parts once the lease's holder has sent the body.
    mutating func finish(token: String) {
        guard lease?.token == token else { return }
        self = MemoryChord()
        isDone = true
    }
}

/// Groups and chords.
extension MemoryResults {
    package func prepare(groups: [ResultTuple], chords: [(group: String, size: Int)], isForTask: Bool) async throws {
        try await perform { state, _ in
            for group in groups { state.groups[group.id] = JSONWriter.bytes(["result": group.celeryValue]) }
            for (group, size) in chords { state.chords[group, default: MemoryChord()].begin(size: size) }
        }
    }

    package func groupDocument(_ id: String) async throws -> [UInt8]? {
        try await perform { state, _ in state.groups[id] }
    }

    package func deleteGroup(_ id: String) async throws {
        try await perform { state, _ in state.groups[id] = nil }
    }

    package func growChord(_ group: String) async throws {
        try await withChord(group) { chord, _ in chord.grow() }
    }

    package func count(_ part: ChordPart, token: String) async throws -> ChordCount {
        try await withChord(part.group) { chord, now in chord.count(part, token: token, now: now) }
    }

    package func chordParts(_ group: String) async throws -> [[UInt8]?] {
        try await withChord(group) { chord, _ in chord.results }
    }

    package func extendChordLease(_ group: String, token: String) async throws -> Bool {
        try await withChord(group) { chord, now in chord.extendLease(token: token, now: now) }
    }

    package func finishChord(_ group: String, token: String) async throws {
        try await withChord(group) { chord, _ in chord.finish(token: token) }
    }

    package func abandonChord(_ group: String) async throws {
        try await withChord(group) { chord, _ in chord.abandon() }
    }

    /// Runs one atomic step on a chord, after ending its lease if that has lapsed.
    private func withChord<Value: Sendable>(
        _ group: String,
        _ body: (inout MemoryChord, _ now: Int) -> Value
    ) async throws -> Value {
        try await perform { state, now in
            var chord = state.chords[group] ?? MemoryChord()
            chord.removeLapsedLease(now: now)
            defer { state.chords[group] = chord }
            return body(&chord, now)
        }
    }
}
