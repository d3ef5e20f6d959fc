import CeleryProtocol
import ChardCrypto
import ChardRedis

/// Remembers in Redis: texts, hashes and lists under the prefix.
///
/// `leader` holds `<fence> <token>` of the lease that may write; `last` by entry the microseconds since 1970 of its
/// last run and its fingerprint; `begun` those of the last run that really was one, or nothing for an entry that never ran;
/// `pending` by entry those of a run that may not have been sent; `paused` by entry until when and why; `runs:NAME` the times of
/// its last runs, the newest first; `current` by entry its `CurrentRun`; `imported` a mark that changes with each imported last
/// run; `imported-runs` by entry the last run of the old scheduler; `grids:NAME` its `IntervalGrid`s; `backfilled:ID` that a
/// backfill has sent that task; `entries` what `LiveEntries` keeps; `successor` why `chard` has started Celery's beat
/// since the last lease began. Each script compares
/// the leader and writes in one step. What it knows it also remembers itself, for a Redis that forgets.
struct RedisBeatStore: BeatStore {
    let client: RedisClient
    private let leaderKey: String
    private let successorKey: String
    private let lastKey: String
    private let pendingKey: String
    private let begunKey: String
    private let pausedKey: String
    private let currentKey: String
    private let importedKey: String
    private let runsPrefix: String
    private let importedRunsKey: String
    private let gridsPrefix: String
    private let backfilledPrefix: String
    let live: LiveEntries
    private let own = MemoryBeatStore()

    init(client: RedisClient, prefix: String) {
        self.client = client
        let prefix = client.url.together(prefix)
        leaderKey = prefix + "leader"
        successorKey = prefix + "successor"
        lastKey = prefix + "last"
        pendingKey = prefix + "pending"
        begunKey = prefix + "begun"
        pausedKey = prefix + "paused"
        currentKey = prefix + "current"
        importedKey = prefix + "imported"
        runsPrefix = prefix + "runs:"
        importedRunsKey = prefix + "imported-runs"
        gridsPrefix = prefix + "grids:"
        backfilledPrefix = prefix + "backfilled:"
        live = LiveEntries(client: client, prefix: prefix)
    }

    /// Of each entry. `entry_claim_run.lua` has the same number.
    private static let keptRuns = 20

    private static let library = LuaLibrary(includes: ["entry_write": PackageResources.entry_write_lua])
    private static let beginScript = library.script(PackageResources.leadership_begin_lua)
    private static let claimScript = library.script(PackageResources.entry_claim_run_lua)
    private static let resetScript = library.script(PackageResources.entry_reset_lua)
    private static let forgetScript = library.script(PackageResources.entry_forget_lua)
    private static let confirmScript = library.script(PackageResources.entry_confirm_run_lua)
    private static let swapScript = library.script(PackageResources.entry_swap_current_run_lua)
    private static let importScript = library.script(PackageResources.entry_import_run_lua)

    func begin(_ lease: LeaderLease) async throws -> BeatMemory {
        let reply = try await client.evaluate(
            Self.beginScript,
            keys: [leaderKey, successorKey],
            arguments: [lease.fence, lease.token]
        )
        guard reply.integer == 1 else { throw BeatError.fenced }
        var memory = try await memory()
        let known = own.memory()
        let forgotten = known.last.filter { memory.last[$0.key] == nil }
        for (entry, run) in forgotten {
            if known.begun[entry] == .some(run.time) {
                _ = try await claim(entry, at: run.time, fingerprint: run.fingerprint, lease: lease)
                if known.pending[entry] == nil { try await confirm(entry, at: run.time) }
            } else {
                try await reset(entry, to: run.time, fingerprint: run.fingerprint, lease: lease)
            }
        }
        if !forgotten.isEmpty { memory = try await self.memory() }
        own.adopt(memory)
        return memory
    }

    func claim(_ entry: String, at time: Timestamp, fingerprint: String, lease: LeaderLease) async throws -> Bool {
        guard try await write(Self.claimScript, entry, Self.text(time), fingerprint, lease) == 1 else { return false }
        _ = own.claim(entry, at: time, fingerprint: fingerprint, lease: lease)
        return true
    }

    func reset(
        _ entry: String,
        to time: Timestamp,
        fingerprint: String,
        importMark: String? = nil,
        lease: LeaderLease
    ) async throws {
        guard try await write(Self.resetScript, entry, Self.text(time), fingerprint, lease, importMark) == 1 else { return }
        own.reset(entry, to: time, fingerprint: fingerprint, lease: lease)
    }

    func forget(_ entry: String, importMark: String?, lease: LeaderLease) async throws {
        guard try await write(Self.forgetScript, entry, "", "", lease, importMark) == 1 else { return }
        own.forget(entry, lease: lease)
    }

    /// Needs no lease: the message is in the broker, whoever sent it.
    func confirm(_ entry: String, at time: Timestamp) async throws {
        own.confirm(entry, at: time)
        _ = try await client.evaluate(
            Self.confirmScript,
            keys: [pendingKey],
            arguments: [entry, Self.text(time)]
        )
    }

    func pauses() async throws -> [String: BeatPause] {
        let reply = try await client.send(RedisCommand("HGETALL", key: pausedKey))
        return Dictionary(reply.pairs.compactMap { name, text in BeatPause(text: text).map { (name, $0) } }) { $1 }
    }

    func set(_ pause: BeatPause, of entry: String) async throws {
        _ = try await client.send(RedisCommand("HSET", key: pausedKey, entry, pause.text))
    }

    func liveEntries() async throws -> [String: String] { try await live.texts().mapValues(Ciphertext.revealed) }

    func liveEntry(_ name: String) async throws -> String? { try await live.text(of: name).map(Ciphertext.revealed) }

    /// Whether a beat of Chard's has ever led, and why Celery's was started after it.
    func leadership() async throws -> (hasLed: Bool, successor: String?) {
        let leader = try await client.send(RedisCommand("GET", key: leaderKey)).text
        return (leader != nil, try await client.send(RedisCommand("GET", key: successorKey)).text)
    }

    func writer(timeout: Duration) async throws -> String? {
        try await client.send(RedisCommand("GET", key: leaderKey), timeout: timeout).text
    }

    /// The timeout is short, because Celery's beat may not need this Redis.
    func noteSuccessor(_ reason: String) async throws {
        _ = try await client.send(RedisCommand("SET", key: successorKey, reason), timeout: .seconds(3))
    }

    func importMark() async throws -> String? { try await client.send(RedisCommand("GET", key: importedKey)).text }

    /// Makes the entry count from the last run of another scheduler.
    func importLastRun(_ time: Timestamp, of entry: BeatEntry) async throws {
        _ = try await client.evaluate(
            Self.importScript,
            keys: [lastKey, begunKey, importedKey],
            arguments: [entry.name, Self.text(time), entry.fingerprint]
        )
    }

    func noteImportedRun(_ time: Timestamp, of entry: String) async throws {
        _ = try await client.send(RedisCommand("HSET", key: importedRunsKey, entry, Self.text(time)))
    }

    /// The last runs that other schedulers sent before their entries were imported.
    func importedRuns() async throws -> [String: Timestamp] {
        let reply = try await client.send(RedisCommand("HGETALL", key: importedRunsKey))
        return Dictionary(reply.pairs.compactMap { name, text in Self.time(text).map { (name, $0) } }) { $1 }
    }

    func allGrids(of entry: String) async throws -> [IntervalGrid] {
        let reply = try await client.send(RedisCommand("LRANGE", key: gridsPrefix + entry, "0", "-1"))
        return (reply.array ?? []).compactMap { $0.text.flatMap(IntervalGrid.init(text:)) }
    }

    func add(_ grid: IntervalGrid, of entry: String) async throws {
        _ = try await client.send(RedisCommand("RPUSH", key: gridsPrefix + entry, grid.text))
    }

    /// Remembers for 30 days that a backfill sends this task.
    ///
    /// - Returns: false if one has done so before.
    func claimBackfill(_ id: String) async throws -> Bool {
        let command = RedisCommand("SET", key: backfilledPrefix + id, "1", "NX", "EX", "\(30 * 86_400)")
        return try await client.send(command).text != nil
    }

    func releaseBackfill(_ id: String) async throws {
        _ = try await client.send(RedisCommand("DEL", key: backfilledPrefix + id))
    }

    func isBackfilled(_ id: String) async throws -> Bool {
        try await client.send(RedisCommand("GET", key: backfilledPrefix + id)).text != nil
    }

    func currentRun(of entry: String) async throws -> String? {
        try await client.send(RedisCommand("HGET", key: currentKey, entry)).text
    }

    func swapCurrentRun(of entry: String, from old: String?, to new: String?) async throws -> Bool {
        try await client.evaluate(Self.swapScript, keys: [currentKey], arguments: [entry, old ?? "", new ?? ""]).integer
            == 1
    }

    /// Its last runs, the newest first. The ID is nil if it follows from the time.
    func runs(of entry: String) async throws -> [(time: Timestamp, id: String?)] {
        let reply = try await client.send(RedisCommand("LRANGE", key: runsPrefix + entry, "0", "-1"))
        return (reply.array ?? []).compactMap { item in
            let parts = (item.text ?? "").split(separator: " ", maxSplits: 1).map(String.init)
            return parts.first.flatMap(Self.time).map { ($0, parts.dropFirst().first) }
        }
    }

    /// Remembers a run that was sent outside the schedule.
    func note(_ time: Timestamp, id: String, of entry: String) async throws {
        let (key, text) = (runsPrefix + entry, "\(Self.text(time)) \(id)")
        _ = try await client.pipeline([
            RedisCommand("LREM", key: key, "0", text), RedisCommand("LPUSH", key: key, text),
            RedisCommand("LTRIM", key: key, "0", "\(Self.keptRuns - 1)"),
        ])
    }

    /// Forgets what is known of the runs of an entry that is no more.
    func forgetRuns(of entry: String) async throws {
        let commands = [lastKey, pendingKey, begunKey, pausedKey, currentKey, importedRunsKey].map {
            RedisCommand("HDEL", key: $0, entry)
        }
        let lists = [runsPrefix, gridsPrefix].map { RedisCommand("DEL", key: $0 + entry) }
        _ = try await client.pipeline(commands + lists)
    }

    func memory() async throws -> BeatMemory { try await memory(timeout: nil) }

    /// - Parameter timeout: Nil: the client's own.
    func memory(timeout: Duration?) async throws -> BeatMemory {
        let replies = try await client.pipeline(
            [lastKey, pendingKey, begunKey].map { RedisCommand("HGETALL", key: $0) },
            timeout: timeout
        )
        if let error = replies.lazy.compactMap(\.firstError).first { throw error }
        var memory = BeatMemory()
        for (entry, text) in replies[0].pairs {
            let parts = text.split(separator: " ", maxSplits: 1)
            guard let time = parts.first.flatMap({ Self.time(String($0)) }) else { continue }
            memory.last[entry] = BeatMemory.Run(time: time, fingerprint: parts.count > 1 ? String(parts[1]) : "")
        }
        for (entry, text) in replies[1].pairs { memory.pending[entry] = Self.time(text) }
        for (entry, text) in replies[2].pairs { memory.begun[entry] = .some(Self.time(text)) }
        return memory
    }

    private func write(
        _ script: RedisScript,
        _ entry: String,
        _ time: String,
        _ fingerprint: String,
        _ lease: LeaderLease,
        _ importMark: String? = nil
    ) async throws -> Int {
        let reply = try await client.evaluate(
            script,
            keys: [leaderKey, lastKey, pendingKey, begunKey, runsPrefix + entry, importedKey],
            arguments: [lease.storedForm, entry, time, fingerprint] + (importMark.map { [$0] } ?? [])
        )
        guard let number = reply.integer, number >= 0 else { throw BeatError.fenced }
        return number
    }

    private static func text(_ time: Timestamp) -> String { "\(time.microsecondsSince1970)" }

    private static func time(_ text: String) -> Timestamp? {
        Int64(text).map { Timestamp(microsecondsSince1970: $0) }
    }
}
