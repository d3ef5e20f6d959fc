import CeleryProtocol
import ChardClient
import ChardIO
import ChardRedis

/// What is revoked, as Redis keeps it for all workers: two sorted sets whose scores are the times when their members
/// expire, in seconds since 1970, and a Pub/Sub channel that tells what comes new.
///
/// `chard-revoked` holds ids, `chard-revoked-stamps` holds `["header", value]` as JSON; both with the global prefix.
///
/// A delayed task can be due after its revocation has expired. So `chard-revoked.delayed` lists the delayed tasks, scored by
/// the time until which a revocation must last, and `chard-revoked.kept` those of them that are revoked. Neither has a limit.
///
/// `chard-revoked.pending` lists the revoked tasks whose message has not been discarded, scored by the time of their
/// revocation. It has the same limit as the ids, and does not expire.
///
/// Pub/Sub ignores database numbers, so each message names its database. Earlier releases use the same channel without that.
package struct RevocationStore: Sendable {
    package let results: RedisResults
    let limit: Int
    let lifetime: Double
    let idsKey: String
    private let stampsKey: String
    let delayedKey: String
    let keptKey: String
    let pendingKey: String

    /// - Parameters:
    ///   - limit: How many ids are kept at most; the oldest go first.
    ///   - lifetime: Seconds.
    package init(_ results: RedisResults, limit: Int, lifetime: Double) {
        self.results = results
        self.limit = limit
        self.lifetime = lifetime
        idsKey = Self.idsKey(results)
        stampsKey = idsKey + "-stamps"
        (delayedKey, keptKey) = (idsKey + ".delayed", idsKey + ".kept")
        pendingKey = Self.pendingKey(results)
    }

    static func idsKey(_ results: RedisResults) -> String { results.commands.namespace.revocationChannel }
    static func pendingKey(_ results: RedisResults) -> String { idsKey(results) + ".pending" }

    var database: Int { results.client.url.database }

    package func save(ids: [String], now: Double) async throws {
        try await savePending(ids, now: now)
        try await save(
            ids,
            in: idsKey,
            now: now,
            news: ["ids": .array(ids.map(CeleryValue.string)), "time": .double(now), "db": .int(database)]
        )
    }

    package func save(stamps: [RevokedStamps.Stamp], now: Double) async throws {
        let pairs = stamps.map { CeleryValue.array([.string($0.header), $0.value]) }
        let members = pairs.map { String(decoding: JSONWriter.bytes($0), as: UTF8.self) }
        try await save(members, in: stampsKey, now: now, news: ["stamps": .array(pairs), "db": .int(database)])
    }

    /// All in one transaction: add, drop what is too old or too much, and tell.
    private func save(_ members: [String], in key: String, now: Double, news: CeleryValue) async throws {
        let additions = Self.additions(of: members, score: now + lifetime, to: key)
        let commands = [
            RedisCommand("ZREMRANGEBYSCORE", key: key, "-inf", String(now)),
            RedisCommand("ZREMRANGEBYRANK", key: key, 0, -1 - limit),
            RedisCommand("EXPIRE", key: key, Int(lifetime.rounded(.up)) + 1),
            RedisCommand("PUBLISH", key: idsKey, JSONWriter.bytes(news)),
        ]
        let replies = try await results.client.transaction(additions + commands)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
    }

    /// Several commands, because a full server runs them in a script, which limits their length.
    static func additions(of members: [String], score: Double, to key: String) -> [RedisCommand] {
        stride(from: 0, to: members.count, by: FullServer.maxPairs).map { start in
            let pairs = members[start...].prefix(FullServer.maxPairs).flatMap { [String(score), $0] }
            return RedisCommand("ZADD", key: key, arguments: pairs)
        }
    }

    /// What is revoked now, oldest first.
    package func load(now: Double) async throws -> (ids: [RevokedIDs.Entry], stamps: [RevokedStamps.Stamp]) {
        let replies = try await results.client.pipeline([
            RedisCommand("ZRANGEBYSCORE", key: idsKey, String(now), "+inf", "WITHSCORES"),
            RedisCommand("ZRANGEBYSCORE", key: stampsKey, String(now), "+inf"),
        ])
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        let flat = replies.first?.array ?? []
        let ids = stride(from: 0, to: flat.count - 1, by: 2).compactMap { index -> RevokedIDs.Entry? in
            guard let id = flat[index].text, let score = flat[index + 1].text.flatMap(Double.init) else { return nil }
            return RevokedIDs.Entry(id: id, time: score - lifetime)
        }
        let stamps = (replies.last?.array ?? []).compactMap { member -> RevokedStamps.Stamp? in
            member.bytes.flatMap { try? JSONParser.parse($0) }.flatMap(Self.stamp)
        }
        return (ids, stamps)
    }

    package func subscribe() async throws -> RedisSubscription {
        try await results.listener().subscribe(idsKey, buffering: 10_000)
    }

    /// Shows other programs that this worker is not of an earlier release; see `RedisNamespace`. Call it before
    /// ``subscribe()``, and keep the subscription as long. Nil if the user may not subscribe.
    package func announceFormat() async throws -> RedisSubscription? {
        do throws(RedisError) {
            return try await results.listener().subscribe(results.commands.namespace.formatChannel, buffering: 1)
        } catch {
            guard error.serverError?.code == "NOPERM" else { throw error }
            return nil
        }
    }

    /// The changes that a message on the channel announces.
    package struct News: Sendable {
        package var ids: [RevokedIDs.Entry] = []
        package var stamps: [RevokedStamps.Stamp] = []
        /// Revoked tasks that are delayed, with the end of their revocation.
        package var kept: [String: Double] = [:]
        /// Revoked tasks whose message has been discarded.
        package var discarded: [String] = []
    }

    /// What a message on the channel revokes in this database; nothing if it is invalid.
    package func news(_ bytes: [UInt8]) async throws -> News {
        guard let news = try? JSONParser.parse(bytes) else { return News() }
        let now = WallClock.seconds
        let time = news["time"]?.doubleValue ?? now
        var ids = (news["ids"]?.arrayValue ?? []).compactMap(\.stringValue)
        var stamps = (news["stamps"]?.arrayValue ?? []).compactMap(Self.stamp)
        if let origin = news["db"]?.intValue {
            guard origin == database else { return News() }
        } else {
            // An earlier release has added them to its database's sets before it published.
            let scores = try await results.client.pipeline(ids.map { RedisCommand("ZSCORE", key: idsKey, $0) })
            if let error = scores.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
            ids = zip(ids, scores).filter { ($0.1.text.flatMap { Double($0) } ?? 0) > now }.map { $0.0 }
            if !stamps.isEmpty { stamps = try await load(now: now).stamps }
        }
        let kept = (news["kept"]?.mapValue ?? [:]).compactMap { id, end in end.doubleValue.map { (id, $0) } }
        return News(
            ids: ids.map { RevokedIDs.Entry(id: $0, time: time) },
            stamps: stamps,
            kept: Dictionary(kept) { $1 },
            discarded: (news["discarded"]?.arrayValue ?? []).compactMap(\.stringValue)
        )
    }

    private static func stamp(_ pair: CeleryValue) -> RevokedStamps.Stamp? {
        guard case .array(let pair) = pair, pair.count == 2, case .string(let header) = pair[0] else { return nil }
        return RevokedStamps.Stamp(header: header, value: pair[1])
    }
}
