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
    package static let ownResults = "chard-own:"
    /// The first half of every mark.
    /// `is_own.lua` searches for it.
    private static let markStart = "c4a2d5e5"

    /// How long the result of a permission check is reused.
    private static let permissionLifetime = Duration.seconds(5)
    /// How long earlier workers count as running. It covers a worker that restarts or reconnects.
    private static let earlierWorkersLifetime = Duration.seconds(60)
    /// How long earlier workers count as absent.
    private static let noEarlierWorkersLifetime = Duration.seconds(5)
    /// How long each node of a cluster gets to count its subscribers.
    private static let nodeTimeout = Duration.seconds(1)

    /// A fact that was read from Redis, and is reused for a while.
    private struct CachedFlag {
        let value: Bool
        let expiry: ContinuousClock.Instant

        init(_ value: Bool, lifetime: Duration) {
            self.value = value
            expiry = .now + lifetime
        }

        var isFresh: Bool { expiry > .now }
    }

    /// A reply of 1 or 0 about a former key.
    private enum FormerKeyReply {
        case yes
        case no
        /// The user has just lost the permission for former keys.
        case denied

        init(_ reply: RedisValue) throws(RedisError) {
            if let error = reply.firstError {
                guard error.code == "NOPERM" else { throw .server(error) }
                self = .denied
            } else {
                self = reply.integer == 1 ? .yes : .no
            }
        }
    }

    /// The indices of the names that have no value under their current key.
    private struct Candidates {
        /// The former key exists, but may belong to another app.
        var withFormerKey: [Int] = []
        var withoutKey: [Int] = []
    }

    private struct State {
        /// Whether a command is permitted, by command and kind of name.
        var permissions: [String: CachedFlag] = [:]
        var hasEarlierWorkers: CachedFlag?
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
        guard let last = prefix.last, !":_-.".contains(last) else { return prefix }
        return prefix + "_"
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

        guard let candidates = try await findCandidates(among: names, on: client, timeout: timeout) else {
            return chosen
        }
        let ownIndices = try await filterOwn(candidates.withFormerKey, of: names, on: client, timeout: timeout)
        for index in ownIndices { chosen[index] = formerPrefix }

        if !candidates.withoutKey.isEmpty, try await hasEarlierWorkers(on: backend ?? client, timeout: timeout) {
            for index in candidates.withoutKey { chosen[index] = formerPrefix }
        }
        return chosen
    }

    /// Looks up both keys of each name. Returns nil if the user may no longer read former keys.
    private func findCandidates(
        among names: [String],
        on client: RedisClient,
        timeout: Duration?
    ) async throws(RedisError) -> Candidates? {
        let lookups = names.flatMap { name in
            [RedisCommand("EXISTS", key: prefix + name), RedisCommand("EXISTS", key: formerPrefix + name)]
        }
        let replies = try await client.pipeline(lookups, timeout: timeout)

        var candidates = Candidates()
        // If Redis rejects the current key, the caller's own command reports that.
        for index in names.indices where replies[2 * index].integer == 0 {
            switch try FormerKeyReply(replies[2 * index + 1]) {
            case .yes: candidates.withFormerKey.append(index)
            case .no: candidates.withoutKey.append(index)
            case .denied: return nil
            }
        }
        return candidates
    }

    /// Returns those of the indices whose name's former key does not have another app's mark.
    private func filterOwn(
        _ indices: [Int],
        of names: [String],
        on client: RedisClient,
        timeout: Duration?
    ) async throws(RedisError) -> [Int] {
        let checks = indices.map {
            RedisCommand(evaluateSource: Self.ownerScript, keys: [formerPrefix + names[$0]], arguments: [mark])
        }
        var ownIndices: [Int] = []
        for (index, reply) in zip(indices, try await client.pipeline(checks, timeout: timeout)) {
            if try FormerKeyReply(reply) == .yes { ownIndices.append(index) }
        }
        return ownIndices
    }

    private static let ownerScript = LuaLibrary.standard.script(PackageResources.is_own_lua)

    // MARK: Permissions

    /// Whether the name had another key or channel up to format 4, and the user may run the command on that.
    package func permitsFormer(
        _ command: String,
        _ name: String,
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> Bool {
        guard prefix != formerPrefix else { return false }
        return try await permits(command, prefix: formerPrefix, name: name, on: client, timeout: timeout)
    }

    /// Whether the user may run the command on the name's current key or channel.
    package func permitsCurrent(
        _ command: String,
        _ name: String,
        on client: RedisClient,
        timeout: Duration? = nil
    ) async throws(RedisError) -> Bool {
        try await permits(command, prefix: prefix, name: name, on: client, timeout: timeout)
    }

    private func permits(
        _ command: String,
        prefix: String,
        name: String,
        on client: RedisClient,
        timeout: Duration?
    ) async throws(RedisError) -> Bool {
        // ACL rules apply to patterns, so all names of one kind share the result.
        let kind = name.prefix { $0 != ":" && $0 != "-" }
        let cacheKey = "\(command) \(prefix)\(kind)"
        if let cached = state.withLock({ $0.permissions[cacheKey] }), cached.isFresh { return cached.value }

        let isPermitted = try await client.permits(command, prefix + name, timeout: timeout)
        state.withLock { $0.permissions[cacheKey] = CachedFlag(isPermitted, lifetime: Self.permissionLifetime) }
        return isPermitted
    }

    // MARK: Workers of earlier releases

    private func hasEarlierWorkers(on client: RedisClient, timeout: Duration?) async throws(RedisError) -> Bool {
        if let cached = state.withLock({ $0.hasEarlierWorkers }), cached.isFresh { return cached.value }

        let command = RedisCommand("PUBSUB", "NUMSUB", revocationChannel, formatChannel)
        let replies =
            client.url.isCluster
            ? try await client.askReachableNodes(command, timeout: Self.nodeTimeout)
            : try await client.pipeline([command], timeout: timeout)
        let areRunning = replies.contains(where: Self.showsEarlierWorkers)

        let lifetime = areRunning ? Self.earlierWorkersLifetime : Self.noEarlierWorkersLifetime
        state.withLock { $0.hasEarlierWorkers = CachedFlag(areRunning, lifetime: lifetime) }
        return areRunning
    }

    /// Whether a reply to `PUBSUB NUMSUB` counts more subscribers of `revocationChannel` than of `formatChannel`.
    private static func showsEarlierWorkers(_ reply: RedisValue) -> Bool {
        let counts = reply.array?.compactMap(\.integer) ?? []
        return counts.count == 2 && counts[0] > counts[1]
    }
}
