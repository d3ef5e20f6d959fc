import ChardClient
import ChardCrypto
import ChardRedis

/// A step that was interrupted, and may have taken effect.
package struct DoubtfulStep: Sendable, Hashable {
    /// The token of the interrupted run. If the step runs again and is interrupted again, it has another ID.
    package var id: String
    package var name: String
    package var tenant: String?
    package var client: String?
    /// Nil if an earlier release began the step.
    package var task: String?
    package var taskID: String?
    /// When the step began, in seconds since 1970.
    package var since: Double?
    package var reason: String
    /// The key of the step's hash.
    var key = ""

    package init(id: String, name: String, reason: String) {
        self.id = id
        self.name = name
        self.reason = reason
    }

    /// The name with its owner, for the audit log.
    package var title: String {
        let owner = [tenant.map { "tenant \($0)" }, client.map { "client \($0)" }].compactMap { $0 }
        return owner.isEmpty ? name : "\(name) (\(owner.joined(separator: ", ")))"
    }
}

/// Lists and resolves the steps that are in doubt.
extension OnceStore {
    /// The fields of a step's hash that a listing reads.
    private enum Field: String, CaseIterable {
        case token, until, name, tenant, client, task, id, since, reason
    }

    /// What is stored for a step.
    private struct StoredStep {
        /// The fields that are set and not empty.
        var fields: [Field: String] = [:]
        let hasResult: Bool

        /// Whether the lease of the step's run has lapsed at a time in milliseconds since 1970.
        func hasLapsed(at now: Int) -> Bool {
            guard let until = fields[.until].flatMap(Double.init) else { return false }
            return until <= Double(now)
        }
    }

    /// A listing looks at this many unfinished steps.
    private static let maxListed = 50_000

    /// The steps in doubt, the oldest first. It also removes the steps that have ended from the unfinished ones.
    package func stepsInDoubt() async throws -> [DoubtfulStep] {
        // The reply has Redis's time and the members.
        let reply = try await client.evaluate(
            OnceScripts.tracked,
            keys: [unfinishedKey],
            arguments: [Self.maxListed - 1]
        )
        let members = reply.array?.last?.array?.compactMap(\.text) ?? []
        guard let now = reply.array?.first?.integer, !members.isEmpty else { return [] }

        let listed = members.map(Self.unfinishedStep(member:))
        var steps: [DoubtfulStep] = []
        var endedMembers: [String] = []
        for (index, stored) in try await read(listed).enumerated() {
            if stored.hasResult || stored.fields[.token] != listed[index].token {
                endedMembers.append(members[index])
            } else if stored.hasLapsed(at: now) {
                steps.append(Self.doubtfulStep(listed[index], fields: stored.fields))
            }
        }

        await untrack(members: endedMembers)
        return steps.sorted { ($0.since ?? 0, $0.id) < ($1.since ?? 0, $1.id) }
    }

    /// Reads the steps' hashes in one pipeline. Their results are not read, because they may be large.
    private func read(_ steps: [UnfinishedStep]) async throws -> [StoredStep] {
        let fieldNames = Field.allCases.map(\.rawValue)
        let commands = steps.flatMap { step in
            [
                RedisCommand("HMGET", key: step.key, arguments: fieldNames),
                RedisCommand("HEXISTS", key: step.key, "answer"),
            ]
        }
        let replies = try await client.pipeline(commands)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }

        return stride(from: 0, to: commands.count, by: 2).map { index in
            var stored = StoredStep(hasResult: replies[index + 1].integer == 1)
            for (field, value) in zip(Field.allCases, replies[index].array ?? []) where value.text != "" {
                stored.fields[field] = value.text
            }
            return stored
        }
    }

    /// Records whether a step in doubt has taken effect.
    ///
    /// - Parameter answer: The step's result as JSON if it took effect. Nil lets it run again.
    /// - Returns: False if the step is no longer in doubt, in which case nothing has changed.
    package func resolve(_ step: DoubtfulStep, answer: [UInt8]?) async throws -> Bool {
        var arguments: [any RedisArgument] = [step.id]
        if let answer { arguments.append(results.keys?.encrypt(answer) ?? answer) }
        let reply = try await client.evaluate(OnceScripts.resolve, keys: [step.key], arguments: arguments)
        guard reply.integer == 1 else { return false }

        await untrack(members: [UnfinishedStep(token: step.id, key: step.key).member])
        return true
    }

    /// Parses `UnfinishedStep.member`.
    private static func unfinishedStep(member: String) -> UnfinishedStep {
        let token = member.utf8.prefix { $0 != UInt8(ascii: " ") }
        let key = member.utf8.dropFirst(token.count + 1)
        return UnfinishedStep(token: String(decoding: token, as: UTF8.self), key: String(decoding: key, as: UTF8.self))
    }

    private static func doubtfulStep(_ listed: UnfinishedStep, fields: [Field: String]) -> DoubtfulStep {
        var step = DoubtfulStep(
            id: listed.token,
            name: fields[.name] ?? listed.key,
            reason: fields[.reason] ?? "its worker died or lost its connection to Redis"
        )
        step.tenant = fields[.tenant]
        step.client = fields[.client]
        step.key = listed.key
        step.task = fields[.task]
        step.taskID = fields[.id]
        if let milliseconds = fields[.since].flatMap(Double.init) { step.since = milliseconds / 1000 }
        return step
    }
}

extension Celery {
    /// Nil without Redis.
    package var onceStore: OnceStore? { store.map { OnceStore(client: $0.client, results: $0.commands) } }
}
