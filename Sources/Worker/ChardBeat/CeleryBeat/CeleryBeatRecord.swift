import CeleryProtocol
import ChardRedis

/// What Redis knows about Celery's beat, if `chard` has run it since Chard's own beat last led.
package struct CeleryBeatRecord: Sendable, Equatable {
    /// The host and process of the beat that sends, or nil if it has stopped.
    package var leader: String?
    /// When a beat last held the lock.
    package var lastSeen: Timestamp
    /// The Redis key that holds this time.
    package var key: String

    package init(leader: String?, lastSeen: Timestamp, key: String) {
        self.leader = leader
        self.lastSeen = lastSeen
        self.key = key
    }
}

/// Reads and writes a `CeleryBeatRecord`, and the history of that beat's runs.
struct CeleryBeatRecorder: Sendable {
    private static let timeout = Duration.seconds(3)

    /// The keys that both kinds of beat use.
    let store: RedisBeatStore
    private let runningKey: String
    private let seenKey: String

    /// Returns nil without any Redis.
    init?(_ celery: Celery) {
        guard let client = celery.store?.client else { return nil }
        let prefix = celery.configuration.store.keyPrefix + celery.configuration.beat.keyPrefix
        store = RedisBeatStore(client: client, prefix: prefix)
        runningKey = client.url.together(prefix) + "celery-running"
        seenKey = client.url.together(prefix) + "celery-seen"
    }

    /// Records that a beat has the lock.
    func recordLeader(at now: Timestamp, reason: String) async throws {
        try await store.noteSuccessor(reason)
        let command = RedisCommand("SET", key: seenKey, "\(now.microsecondsSince1970)")
        _ = try await store.client.send(command, timeout: Self.timeout)
    }

    /// Records for the time `ttl` that the scheduler of `leader` is running.
    func recordRunning(_ leader: String, ttl: Duration) async throws {
        let command = RedisCommand("SET", key: runningKey, leader, "PX", "\(Int(ttl / .milliseconds(1)))")
        _ = try await store.client.send(command, timeout: Self.timeout)
    }

    func recordEnd(of leader: String) async throws {
        _ = try await store.client.evaluate(.releaseLock, keys: [runningKey], arguments: [leader], timeout: .seconds(1))
    }

    /// The record. It is current only while the store names a successor of Chard's beat.
    func read() async throws -> CeleryBeatRecord? {
        let seen = try await store.client.send(RedisCommand("GET", key: seenKey), timeout: Self.timeout).text
        guard let time = seen.flatMap({ Int64($0) }), try await store.leadership().successor != nil else { return nil }
        let leader = try await store.client.send(RedisCommand("GET", key: runningKey), timeout: Self.timeout).text
        return CeleryBeatRecord(leader: leader, lastSeen: Timestamp(microsecondsSince1970: time), key: seenKey)
    }

    /// An entry's last runs, the newest first. Those of Chard's own schedule have no stored ID, and are left out.
    func runs(of entry: String) async throws -> [BeatRun] {
        try await store.runs(of: entry).compactMap { run in run.id.map { BeatRun(time: run.time, id: $0) } }
    }
}

extension Celery {
    /// The last runs that Celery's beat has sent under `chard`, the newest first and without their states.
    package func celeryBeatRuns(of entry: String) async throws -> [BeatRun] {
        try await CeleryBeatRecorder(self)?.runs(of: entry) ?? []
    }
}
