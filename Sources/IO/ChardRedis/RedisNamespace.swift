import ChardIO
import Synchronization

/// Builds the Redis keys of one app. A key is the app's prefix, followed by a name such as `session:7:data`.
///
/// Up to format 4, some keys began with only the environment's prefix, so apps shared them. ``key(_:on:timeout:)`` returns
/// such a *former key* in these cases, and only if the Redis user may use it:
///
/// * It exists, and does not have another app's ``mark``. Nothing is moved, so earlier releases still find the value.
/// * Neither key exists, and a worker of an earlier release is running with this prefix.
/// * The user may not use the current key, because its permissions were written for an earlier release.
///
/// `python/chard_worker/_storage/namespace.py` is the counterpart.
package final class RedisNamespace: Sendable {
    /// Follows the app's prefix if Chard cannot write results as the app does.
    private static let ownResults = "chard-own:"
    /// The first half of every mark.
    /// `is_own.lua` searches for it.
    private static let markStart = "c4a2d5e5"

    private struct State {
        /// By command and kind of name.
        var permissions: [String: (isPermitted: Bool, until: ContinuousClock.Instant)] = [:]
        var earlierWorkers: (areRunning: Bool, until: ContinuousClock.Instant)?
    }

    package let prefix: String
    /// Equals `prefix` if no key has changed. Finding a key then needs no request.
    package let formerPrefix: String
    /// What precedes the keys of results.
    package let resultPrefix: String
    /// 16 hex digits that identify the app. A value that may be under a former key has them in its first 64 bytes, or in
    /// the name of a field.
    package let mark: String
    private let backend: RedisClient?
    private let state = Mutex(State())

    /// - Parameters:
    ///   - keyPrefix: The result backend's, including the environment's part.
    ///   - environmentPrefix: That part.
    ///   - ownPrefix: Replaces the app's prefix. There are no former keys then.
    ///   - backend: The result backend, if the keys may be on another server.
    package init(
        keyPrefix: String = "",
        environmentPrefix: String = "",
        ownPrefix: String? = nil,
        backend: RedisClient? = nil
    ) {
        let results = Self.separated(keyPrefix)
        let app = results.hasSuffix(Self.ownResults) ? String(results.dropLast(Self.ownResults.count)) : results
        let own = ownPrefix.map(Self.separated)
        resultPrefix = results
        prefix = own ?? app
        formerPrefix = own ?? environmentPrefix
        mark = Self.markStart + Digest.hex(Digest.sha256(Array(app.utf8)).prefix(4))
        self.backend = backend
    }

    /// Celery adds `_` to a prefix that does not end in a separator (celery/backends/base.py, _add_global_keyprefix).
    private static func separated(_ prefix: String) -> String {
        prefix.last.map { ":_-.".contains($0) } ?? true ? prefix : prefix + "_"
    }

    /// Workers of every release subscribe to this channel.
    package var revocationChannel: String { resultPrefix + "chard-revoked" }
    /// Workers of format 5 and later also subscribe to this one. Nothing is published on it.
    package var formatChannel: String { resultPrefix + "chard-format-5" }

    // MARK: Finding keys

    /// The key that has this name's value, or under which it must be created.
    package func key(
        _ name: String,
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> String {
        guard prefix != formerPrefix else { return prefix + name }
        return try await prefixes(of: [name], on: client, timeout: timeout)[0] + name
    }

    /// For each name, `prefix` or `formerPrefix`. The names must be of one kind.
    package func prefixes(
        of names: [String],
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> [String] {
        var chosen = [String](repeating: prefix, count: names.count)
        guard let first = names.first, try await permitsFormer("GET", first, on: client, timeout: timeout) else {
            return chosen
        }
        guard try await permitsCurrent("GET", first, on: client, timeout: timeout) else {
            return names.map { _ in formerPrefix }
        }

        let lookups = names.flatMap { name in
            [RedisCommand("EXISTS", key: prefix + name), RedisCommand("EXISTS", key: formerPrefix + name)]
        }
        let replies = try await client.pipeline(lookups, timeout: timeout)
        var former = [Int]()
        var absent = [Int]()
        // If Redis rejects the current key, the caller's own command reports that.
        for index in names.indices where replies[2 * index].integer == 0 {
            guard let exists = try Self.flag(in: replies[2 * index + 1]) else { return chosen }
            if exists { former.append(index) } else { absent.append(index) }
        }

        let checks = former.map {
            RedisCommand(evaluateSource: Self.ownerScript, keys: [formerPrefix + names[$0]], arguments: [mark])
        }
        for (index, reply) in zip(former, try await client.pipeline(checks, timeout: timeout)) {
            if try Self.flag(in: reply) == true { chosen[index] = formerPrefix }
        }
        if !absent.isEmpty, try await hasEarlierWorkers(on: backend ?? client, timeout: timeout) {
            for index in absent { chosen[index] = formerPrefix }
        }
        return chosen
    }

    private static let ownerScript = LuaLibrary.standard.script(PackageResources.is_own_lua)

    /// Reads a reply of 1 or 0. Nil if the user has just lost the permission for former keys.
    private static func flag(in reply: RedisValue) throws(RedisError) -> Bool? {
        guard let error = reply.firstError else { return reply.integer == 1 }
        guard error.code == "NOPERM" else { throw .server(error) }
        return nil
    }

    // MARK: Permissions

    /// Whether the name had another key or channel up to format 4, and the user may run the command on that.
    package func permitsFormer(
        _ command: String,
        _ name: String,
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> Bool {
        guard prefix != formerPrefix else { return false }
        return try await permits(command, formerPrefix, name, on: client, timeout: timeout)
    }

    /// Whether the user may run the command on the name's current key or channel.
    package func permitsCurrent(
        _ command: String,
        _ name: String,
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> Bool {
        try await permits(command, prefix, name, on: client, timeout: timeout)
    }

    private func permits(
        _ command: String,
        _ start: String,
        _ name: String,
        on client: RedisClient,
        timeout: Duration?
    ) async throws(RedisError) -> Bool {
        let question = "\(command) \(start)\(name.prefix { $0 != ":" && $0 != "-" })"
        if let cached = state.withLock({ $0.permissions[question] }), cached.until > .now { return cached.isPermitted }
        let isPermitted = try await client.permits(command, start + name, timeout: timeout)
        state.withLock { $0.permissions[question] = (isPermitted, .now + .seconds(5)) }
        return isPermitted
    }

    // MARK: Workers of earlier releases

    private func hasEarlierWorkers(on client: RedisClient, timeout: Duration?) async throws(RedisError) -> Bool {
        if let cached = state.withLock({ $0.earlierWorkers }), cached.until > .now { return cached.areRunning }
        let command = RedisCommand("PUBSUB", "NUMSUB", revocationChannel, formatChannel)
        let replies =
            client.url.isCluster
            ? try await client.askReachableNodes(command, timeout: .seconds(1))
            : try await client.pipeline([command], timeout: timeout)
        let areRunning = replies.contains { reply in
            let counts = reply.array?.compactMap(\.integer) ?? []
            return counts.count == 2 && counts[0] > counts[1]
        }
        // The longer time covers a worker that restarts or reconnects.
        state.withLock { $0.earlierWorkers = (areRunning, .now + .seconds(areRunning ? 60 : 5)) }
        return areRunning
    }
}

extension RedisClient {
    /// Whether the user may run a command with one key or channel; true if the server cannot say. Unlike an attempt, this
    /// adds nothing to the server's ACL log.
    package func permits(_ command: String, _ name: String, timeout: Duration? = nil) async throws(RedisError) -> Bool {
        let question = RedisCommand(evaluateSource: .permits, keys: [], arguments: [command, name])
        return try await pipeline([question], timeout: timeout).first?.integer != 0
    }

    /// Asks the primaries and the replicas of a cluster, because a subscriber may be connected to any of them.
    fileprivate func askReachableNodes(
        _ command: RedisCommand,
        timeout: Duration
    ) async throws(RedisError) -> [RedisValue] {
        let entries = try await pipeline([RedisCommand("CLUSTER", "SLOTS")]).first?.array ?? []
        let single = entries.compactMap(\.array).flatMap { fields in
            fields.dropFirst(2).map { RedisValue.array([fields[0], fields[1], $0]) }
        }
        let cached = url.servers.first ?? ServerAddress("localhost", 6379)
        var replies: [RedisValue] = []
        for node in Set((RedisSlotRange.list(.array(single), from: cached) ?? []).map(\.node)) {
            var server = url
            server.endpoint = .tcp(host: node.host, port: node.port)
            let client = RedisClient(url: server)
            defer { client.close() }
            if let reply = try? await client.send(command, timeout: timeout) { replies.append(reply) }
        }
        return replies
    }
}
