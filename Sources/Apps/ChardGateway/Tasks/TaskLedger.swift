import CeleryWorker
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
    /// A task that a request wants to record.
    struct Entry: Sendable {
        var id: String
        var task: String
        var environment: String
        /// How long the record is kept.
        var lifetime: Duration
        /// The task's queue, which the limit on tasks in flight needs.
        var queue = ""
        /// The task's earliest start, which the limit on tasks in flight needs.
        var due: Timestamp
        /// Whether the task may be published more than once, so that its messages must be numbered.
        var hasAttempts = false
    }

    /// The recorded tasks of an admitted request.
    struct Admission: Sendable {
        enum State: Sendable {
            /// The request must publish the tasks. Attempts are numbered from 1.
            case toPublish(attempt: Int)
            /// The broker has confirmed the tasks to an earlier request with the same idempotency key.
            case confirmed
        }

        var records: [TaskRecord]
        var state: State
    }

    /// The outcome of `admit`.
    enum Decision: Sendable {
        case admitted(Admission)
        /// The request exceeds a limit of its client.
        case limited(ExceededLimit, retryAfter: Duration)
        /// The key belongs to a request with another body.
        case mismatch
        /// Another request with the key is publishing.
        case busy
    }

    /// The length of a task ID, which is a UUID.
    private static let idLength = 36
    /// The final state that stands for SUCCESS in `settle_tasks.lua`.
    private static let storedSuccess: [UInt8] = []

    /// How long a record is kept after its task is due.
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

    /// Checks the client's limits and the idempotency key, and records the tasks, all in one atomic step.
    func admit(_ entries: [Entry], key: IdempotencyKey?, client: String, limits: String) async throws -> Decision {
        let prefix = context.prefix(of: client)
        var arguments: [any RedisArgument] = [
            prefix,
            limits,
            key?.name ?? "",
            key?.fingerprint ?? "",
            retention.milliseconds,
            lease.milliseconds,
        ]
        for entry in entries {
            let lifetime = entry.lifetime.milliseconds
            let due = Int(entry.due.microsecondsSince1970 / 1000)
            arguments += [entry.id, entry.environment, entry.task, lifetime, entry.queue, due] as [any RedisArgument]
        }
        let reply = try await context.redis.evaluate(
            GatewayScripts.admitTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
        return try Self.decision(from: reply, entries: entries, client: client)
    }

    private static func decision(from reply: RedisValue, entries: [Entry], client: String) throws -> Decision {
        let values = reply.array ?? []
        switch values.first?.text {
        case "mismatch":
            return .mismatch
        case "busy":
            return .busy
        case "limited" where values.count == 3:
            let limit = ExceededLimit(reason: values[1].text ?? "")
            return .limited(limit, retryAfter: .milliseconds(values[2].integer ?? 1000))
        case "admitted" where values.count >= 3:
            return .admitted(admission(from: values, entries: entries, client: client))
        default:
            throw GatewayError("the admission script returned \(reply)")
        }
    }

    /// Decodes the reply `admitted`, `ATTEMPT`, `CREATED` and, for a repeated request, the earlier attempt's tasks.
    private static func admission(from values: [RedisValue], entries: [Entry], client: String) -> Admission {
        let attempt = values[1].integer ?? 0
        let created = values[2].integer ?? 0
        let earlierTasks = values.dropFirst(3).first?.text ?? ""
        var records = entries.map {
            TaskRecord(id: $0.id, task: $0.task, environment: $0.environment, created: created, client: client)
        }

        // A repeated request keeps the `ID:ENVIRONMENT` of each task of its first attempt.
        for (index, earlier) in zip(records.indices, earlierTasks.split(separator: " ")) {
            records[index].id = String(earlier.prefix(idLength))
            records[index].environment = String(earlier.dropFirst(idLength + 1))
        }
        return Admission(records: records, state: attempt > 0 ? .toPublish(attempt: attempt) : .confirmed)
    }

    /// Records that the broker has confirmed the tasks of an idempotency key.
    ///
    /// - Returns: False if a later attempt has failed and removed the records meanwhile.
    func confirm(_ admission: Admission, key: IdempotencyKey, client: String) async throws -> Bool {
        let reply = try await context.redis.evaluate(
            GatewayScripts.confirmTasks,
            keys: [context.prefix(of: client) + "key:" + key.name],
            arguments: [admission.records[0].created]
        )
        return reply.integer == 1
    }

    /// Removes the records of tasks that the broker did not confirm, and refunds the client's limits. It is safe to repeat,
    /// and to call if the outcome of `admit` is unknown.
    ///
    /// - Parameters:
    ///   - ids: The IDs of the entries that were given to `admit`.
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
        var arguments: [any RedisArgument] = [prefix, key?.name ?? "", token, lease.milliseconds]
        for entry in entries { arguments += [entry.id, entry.environment, entry.queue] }
        let reply = try await context.redis.evaluate(
            GatewayScripts.moveTasks,
            keys: [prefix + "tasks"],
            arguments: arguments
        )
        return reply.integer == 1
    }

    /// Stores the final states of ended tasks before a client sees them, and returns the views with those states.
    ///
    /// In the result backend, a final state can expire or be replaced by a later run. A FAILURE or REVOKED is therefore
    /// copied. A result can be large, so a SUCCESS is only marked, and forgotten with its result.
    ///
    /// - Parameter views: Tasks of one client.
    func settle(_ views: [TaskView]) async throws -> [TaskView] {
        let unsettled = views.indices.filter { views[$0].hasEnded && !views[$0].record.isSettled }
        guard !unsettled.isEmpty else { return views }

        let prefix = context.prefix(of: views[0].record.client)
        var arguments: [any RedisArgument] = [prefix]
        for index in unsettled {
            arguments += [views[index].record.id, finalState(of: views[index])] as [any RedisArgument]
        }
        let reply = try await context.redis.evaluate(
            GatewayScripts.settleTasks,
            keys: [prefix + "tasks"],
            arguments: arguments,
            whenFull: .force
        )

        var views = views
        for (index, stored) in zip(unsettled, reply.array ?? []) {
            var record = views[index].record
            if stored.bytes == Self.storedSuccess {
                record.hasSucceeded = true
            } else {
                record.reportedFailure = stored.bytes
            }
            views[index] = TaskView(record: record, meta: views[index].meta)
        }
        return views
    }

    /// An ended task's state as the ledger stores it.
    private func finalState(of view: TaskView) -> [UInt8] {
        guard view.meta?.status != .success else { return Self.storedSuccess }
        var meta = ResultMeta(
            taskID: view.record.id,
            status: view.meta?.status ?? .failure,
            result: view.meta?.result ?? .null
        )
        meta.dateDone = view.meta?.dateDone
        return context.encryptedIfConfigured(meta.json)
    }

    /// The records with these IDs, with nil for each ID that the client does not have.
    func records(of ids: [String], client: String) async throws -> [TaskRecord?] {
        guard !ids.isEmpty else { return [] }
        let prefix = context.prefix(of: client)
        let keys = ids.map { prefix + "task:" + $0 } + ids.map { prefix + "succeeded:" + $0 }
        let values = try await context.redis.send(RedisCommand("MGET", keys: keys)).array ?? []
        let successMarks = values.dropFirst(ids.count)
        return zip(ids, zip(values, successMarks)).map { id, stored in
            let (value, successMark) = stored
            guard var record = Self.record(id: id, client: client, stored: value.bytes ?? []) else { return nil }
            record.hasSucceeded = record.reportedFailure == nil && successMark.bytes != nil
            return record
        }
    }

    /// Parses the value of `task:ID`. Returns nil if it is empty or damaged.
    private static func record(id: String, client: String, stored: [UInt8]) -> TaskRecord? {
        let lines = stored.split(separator: UInt8(ascii: "\n"), maxSplits: 1, omittingEmptySubsequences: false)
        let fields = lines[0].split(separator: UInt8(ascii: " "), maxSplits: 2, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 3, let created = Int(fields[0]) else { return nil }

        var record = TaskRecord(id: id, task: fields[2], environment: fields[1], created: created, client: client)
        record.reportedFailure = lines.count > 1 ? Array(lines[1]) : nil
        return record
    }

    func remainingLifetime(of id: String, client: String) async throws -> Duration {
        let reply = try await context.redis.send(RedisCommand("PTTL", key: context.prefix(of: client) + "task:" + id))
        return .milliseconds(max(0, reply.integer ?? 0))
    }

    /// The client's newest tasks before a position, and the position of the next page if there is one.
    func page(
        of client: String,
        after position: String?,
        limit: Int
    ) async throws -> (records: [TaskRecord], next: String?) {
        if let position, position.wholeMatch(of: /[0-9]{13} [0-9a-f\-]{36}/) == nil { throw Cursor.invalid }

        // One extra member shows whether there is a next page.
        let key = context.prefix(of: client) + "tasks"
        let start = position.map { "(" + $0 } ?? "+"
        let reply = try await context.redis.send(
            RedisCommand("ZREVRANGEBYLEX", key: key, start, "-", "LIMIT", 0, limit + 1)
        )
        let members = (reply.array ?? []).compactMap(\.text)

        let ids = members.prefix(limit).map { String($0.suffix(Self.idLength)) }
        let records = try await records(of: ids, client: client).compactMap { $0 }
        let next = members.count > limit ? members[limit - 1] : nil
        return (records, next)
    }
}
