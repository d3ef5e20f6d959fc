import CeleryWorker
import ChardCrypto
import ChardIO
import ChardRedis

/// Records the tasks and idempotency keys of each client in Redis.
///
/// A client's keys share a hash tag, so a script finds them all on the node of its declared key. After the client's
/// prefix, they are:
///
/// * `task:ID` is `CREATED ENVIRONMENT NAME`, and on a second line the FAILURE or REVOKED that was reported, if any.
/// * `succeeded:ID` exists if SUCCESS was reported. It is not in the record, where earlier releases would read a
///   result.
/// * `void:TOKEN` marks an abandoned request. A request's token is the ID that it made for its first task.
/// * `tasks` is a sorted set of `CREATED ID`, all with score 0, so that a member is an exact position for a cursor.
/// * `key:HASH` is a hash: the body's `fingerprint`, the `tasks` as `ID:ENVIRONMENT`, `created`, the last `attempt`,
///   its `token`, the end of its `lease`, and a `state` of `sending`, `confirmed` or `failed`. A failed attempt may
///   still have reached the broker, so the IDs are kept for the next one.
final class TaskLedger: Sendable {
    struct Entry: Sendable {
        var id: String
        var task: String
        var environment: String
        var lifetime: Duration
        /// For the limit on tasks in flight, as is `due`.
        var queue = ""
        var due: Timestamp
        /// Whether it may be published more than once, so that its messages must be numbered.
        var hasAttempts = false
    }

    struct Admission: Sendable {
        var records: [TaskRecord]
        /// The number of this attempt to publish. Nil if the broker has already confirmed the tasks.
        var attempt: Int?
    }

    enum Decision: Sendable {
        case admitted(Admission)
        case limited(String, retryAfter: Duration)
        /// The key belongs to a request with another body.
        case mismatch
        /// Another request with the key is publishing.
        case busy
    }

    let retention: Duration
    /// How long a request may take to publish before a retry takes over.
    let lease: Duration
    let repairs = Repairs()
    private let context: GatewayContext

    init(_ context: GatewayContext, retention: Duration) {
        self.context = context
        self.retention = retention
        lease = context.settings.timeout + .seconds(1)
    }

    func admit(_ entries: [Entry], key: IdempotencyKey?, client: String, limits: String) async throws -> Decision {
        let prefix = context.prefix(of: client)
        var arguments: [any RedisArgument] = [
            prefix, limits, key?.name ?? "", key?.fingerprint ?? "", retention.wholeMilliseconds,
            lease.wholeMilliseconds,
        ]
        for entry in entries {
            let lifetime = entry.lifetime.wholeMilliseconds
            let due = Int(entry.due.microsecondsSince1970 / 1000)
            arguments += [entry.id, entry.environment, entry.task, lifetime, entry.queue, due] as [any RedisArgument]
        }
        let reply = try await context.redis.evaluate(
            GatewayScripts.admitTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
        let values = reply.array ?? []
        switch values.first?.text {
        case "mismatch": return .mismatch
        case "busy": return .busy
        case "limited" where values.count == 3:
            return .limited(values[1].text ?? "", retryAfter: .milliseconds(values[2].integer ?? 1000))
        case "admitted" where values.count >= 3:
            let created = values[2].integer ?? 0
            var records = entries.map {
                TaskRecord(id: $0.id, task: $0.task, environment: $0.environment, created: created, client: client)
            }
            for (index, earlier) in zip(records.indices, (values.dropFirst(3).first?.text ?? "").split(separator: " "))
            {
                records[index].id = String(earlier.prefix(36))
                records[index].environment = String(earlier.dropFirst(37))
            }
            return .admitted(Admission(records: records, attempt: values[1].integer.flatMap { $0 > 0 ? $0 : nil }))
        default: throw GatewayError("the admission script returned \(reply)")
        }
    }

    /// - Returns: False if a later attempt has failed and removed the records meanwhile.
    func confirm(_ admission: Admission, key: IdempotencyKey, client: String) async throws -> Bool {
        let name = context.prefix(of: client) + "key:" + key.name
        let created = admission.records[0].created
        return try await context.redis.evaluate(GatewayScripts.confirmTasks, keys: [name], arguments: [created]).integer
            == 1
    }

    /// Removes the records of tasks that the broker did not confirm, and refunds the client's limits. It is safe to repeat,
    /// and to call if the outcome of `admit` is unknown.
    ///
    /// - Parameters:
    ///   - ids: Those of the entries that were given to `admit`.
    ///   - isUnsent: Whether nothing was published, which frees a new key for another body.
    func abandon(
        _ ids: [String],
        key: IdempotencyKey?,
        client: String,
        limits: String,
        isUnsent: Bool = false
    ) async throws {
        let prefix = context.prefix(of: client)
        let arguments: [any RedisArgument] = [prefix, limits, key?.name ?? "", isUnsent ? 1 : 0] + ids
        _ = try await context.redis.evaluate(
            GatewayScripts.abandonTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
    }

    /// Records the new environments of tasks that are not confirmed yet.
    ///
    /// - Parameter token: The ID of the first entry that was given to `admit`.
    /// - Returns: False if a later request has taken the key over.
    func move(_ entries: [Entry], token: String, key: IdempotencyKey?, client: String) async throws -> Bool {
        let prefix = context.prefix(of: client)
        var arguments: [any RedisArgument] = [prefix, key?.name ?? "", token, lease.wholeMilliseconds]
        for entry in entries { arguments += [entry.id, entry.environment, entry.queue] }
        return try await context.redis.evaluate(
            GatewayScripts.moveTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
        .integer
            == 1
    }

    /// Makes each end final before a client sees it. In the result backend, it can expire or be replaced by a later run.
    /// A FAILURE or REVOKED is copied. A result can be large, so a SUCCESS is only marked, and forgotten with its result.
    ///
    /// - Parameter views: Tasks of one client.
    func settled(_ views: [TaskView]) async throws -> [TaskView] {
        let places = views.indices.filter {
            views[$0].hasEnded && views[$0].record.end == nil && !views[$0].record.hasSucceeded
        }
        guard !places.isEmpty else { return views }
        let prefix = context.prefix(of: views[0].record.client)
        var arguments: [any RedisArgument] = [prefix]
        for place in places {
            var end: [UInt8] = []
            if views[place].meta?.status != .success {
                end = Self.end(of: views[place])
                end = context.celery.configuration.encryption.keys?.encrypt(end) ?? end
            }
            arguments += [views[place].record.id, end] as [any RedisArgument]
        }
        let reply = try await context.redis.evaluate(
            GatewayScripts.settleTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
        var views = views
        for (place, end) in zip(places, reply.array ?? []) {
            var record = views[place].record
            if end.bytes?.isEmpty == true { record.hasSucceeded = true } else { record.end = end.bytes }
            views[place] = TaskView(record: record, meta: views[place].meta)
        }
        return views
    }

    private static func end(of view: TaskView) -> [UInt8] {
        var end = ResultMeta(
            taskID: view.record.id,
            status: view.meta?.status ?? .failure,
            result: view.meta?.result ?? .null
        )
        end.dateDone = view.meta?.dateDone
        return end.json
    }

    func records(of ids: [String], client: String) async throws -> [TaskRecord?] {
        guard !ids.isEmpty else { return [] }
        let prefix = context.prefix(of: client)
        let keys = ids.map { prefix + "task:" + $0 } + ids.map { prefix + "succeeded:" + $0 }
        let values = try await context.redis.send(RedisCommand("MGET", keys: keys)).array ?? []
        return zip(ids, zip(values, values.dropFirst(ids.count))).map { id, stored in
            let (value, success) = stored
            let lines = (value.bytes ?? []).split(separator: 0x0A, maxSplits: 1, omittingEmptySubsequences: false)
            let parts = lines[0].split(separator: 0x20, maxSplits: 2, omittingEmptySubsequences: false)
                .map { String(decoding: $0, as: UTF8.self) }
            guard parts.count == 3, let created = Int(parts[0]) else { return nil }
            var record = TaskRecord(id: id, task: parts[2], environment: parts[1], created: created, client: client)
            record.end = lines.count > 1 ? Array(lines[1]) : nil
            record.hasSucceeded = record.end == nil && success.bytes != nil
            return record
        }
    }

    func remainingLifetime(of id: String, client: String) async throws -> Duration {
        let reply = try await context.redis.send(RedisCommand("PTTL", key: context.prefix(of: client) + "task:" + id))
        return .milliseconds(max(0, reply.integer ?? 0))
    }

    /// The newest tasks before a position.
    func page(
        of client: String,
        after position: String?,
        limit: Int
    ) async throws -> (records: [TaskRecord], next: String?) {
        if let position, position.wholeMatch(of: /[0-9]{13} [0-9a-f\-]{36}/) == nil { throw Cursor.invalid }
        let key = context.prefix(of: client) + "tasks"
        let start = position.map { "(" + $0 } ?? "+"
        let reply = try await context.redis.send(
            RedisCommand("ZREVRANGEBYLEX", key: key, start, "-", "LIMIT", 0, limit + 1)
        )
        let members = (reply.array ?? []).compactMap(\.text)
        let records = try await records(of: members.prefix(limit).map { String($0.suffix(36)) }, client: client)
        return (records.compactMap { $0 }, members.count > limit ? members[limit - 1] : nil)
    }
}

extension Duration {
    fileprivate var wholeMilliseconds: Int { Int(nanoseconds / 1_000_000) }
}
