public import CeleryProtocol
import ChardIO
import Foundation

/// The pause of a periodic task. Runs that fall due during it are skipped.
public struct BeatPause: Sendable, Hashable {
    /// When the pause ends. Without a time, it lasts until it is resumed.
    public var until: Timestamp?
    /// Why the task is paused, for operators.
    public var reason: String

    /// Creates a pause.
    ///
    /// - Parameters:
    ///   - until: When the task resumes automatically.
    ///   - reason: The reason, which is shown to operators.
    public init(until: Timestamp? = nil, reason: String = "") {
        self.until = until
        self.reason = reason
    }

    func isOver(at now: Timestamp) -> Bool { until.map { $0 <= now } ?? false }

    /// The stored form: microseconds since 1970, or `-`, and the reason.
    var text: String {
        let end = until.map { "\($0.microsecondsSince1970)" } ?? "-"
        return "\(end) \(reason)"
    }

    init?(text: String) {
        let parts = text.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = parts.first, first == "-" || Int64(first) != nil else { return nil }
        until = Int64(first).map { Timestamp(microsecondsSince1970: $0) }
        reason = parts.count > 1 ? String(parts[1]) : ""
    }
}

/// Controls periodic tasks at run time. Changes apply to all beats that share the Redis, and survive restarts.
public struct BeatControl: Sendable {
    let celery: Celery
    let store: RedisBeatStore
    let sender: BeatSender
    var settings: BeatSettings { celery.configuration.beat }

    /// Creates a control for the periodic tasks of a client.
    ///
    /// - Parameter celery: The client whose settings define the entries.
    /// - Throws: `BeatError.noRedis`.
    public init(_ celery: Celery) throws {
        guard let client = celery.results?.client else { throw BeatError.noRedis }
        self.celery = celery
        store = RedisBeatStore(client: client, prefix: celery.configuration.beatPrefix)
        sender = BeatSender(celery: celery, prefix: celery.configuration.beatPrefix)
    }

    /// Skips an entry's runs from now on.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - pause: When the pause ends, and its reason.
    /// - Throws: `CeleryError` for an unknown entry, and errors of Redis.
    public func pause(_ name: String, _ pause: BeatPause = BeatPause()) async throws {
        _ = try await entry(name)
        try await store.set(pause, of: name)
    }

    /// Resumes an entry at its next scheduled time.
    ///
    /// - Parameter name: The entry's name.
    /// - Returns: Whether it was paused.
    /// - Throws: `CeleryError` for an unknown entry, and errors of Redis.
    @discardableResult
    public func resume(_ name: String) async throws -> Bool {
        _ = try await entry(name)
        guard try await isPaused(name) else { return false }
        try await skipMissedRuns(of: name)
        return true
    }

    func isPaused(_ name: String) async throws -> Bool {
        try await store.pauses()[name]?.isOver(at: sender.now) == false
    }

    /// Stores a pause that ends now, so that a scheduler that was down does not catch up on the time before.
    func skipMissedRuns(of name: String) async throws { try await store.set(BeatPause(until: sender.now), of: name) }

    /// All entries: those of queues.yaml, and those set at run time.
    ///
    /// - Returns: The entries of the file in its order, then the others by name.
    /// - Throws: Errors of Redis.
    public func entries() async throws -> [BeatEntry] { settings.entries(with: try await store.liveEntries()) }

    /// The entry with this name, if there is one. No other definition is parsed, because an import calls this for each
    /// of its entries.
    func find(_ name: String) async throws -> BeatEntry? {
        let live = try await store.liveEntry(name).map { [name: $0] } ?? [:]
        return settings.entries(with: live).first { $0.name == name }
    }

    /// The entry with this name.
    ///
    /// - Throws: `CeleryError`, which suggests similar names, if there is none.
    func entry(_ name: String) async throws -> BeatEntry {
        let entries = try await entries()
        guard let entry = entries.first(where: { $0.name == name }) else {
            let hint = Suggestion.text(for: name, among: entries.map(\.name))
            throw CeleryError.notRunning("there is no periodic task \"\(name)\"; \(hint)")
        }
        return entry
    }

    static var now: Timestamp { Timestamp(microsecondsSince1970: WallClock.microseconds) }
}

extension WorkerConfiguration {
    /// The prefix of beat's keys in Redis.
    var beatPrefix: String { resultBackend.keyPrefix + beat.keyPrefix }
}
