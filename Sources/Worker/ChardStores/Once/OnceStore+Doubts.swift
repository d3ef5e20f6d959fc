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

extension OnceStore {
    /// A listing looks at this many unfinished steps.
    private static let mostListed = 50_000
    private static let fields = ["token", "until", "name", "tenant", "client", "task", "id", "since", "reason"]

    /// The oldest first.
    package func stepsInDoubt() async throws -> [DoubtfulStep] {
        let reply = try await client.evaluate(
            OnceScripts.tracked,
            keys: [unfinishedKey],
            arguments: [Self.mostListed - 1]
        ).array
        guard let now = reply?.first?.integer, let members = reply?.last?.array?.compactMap(\.text), !members.isEmpty
        else { return [] }
        let entries = members.map { member in
            let token = member.utf8.prefix { $0 != UInt8(ascii: " ") }
            let key = member.utf8.dropFirst(token.count + 1)
            return (token: String(decoding: token, as: UTF8.self), key: String(decoding: key, as: UTF8.self))
        }
        let replies = try await client.pipeline(
            entries.flatMap {
                [
                    RedisCommand("HMGET", key: $0.key, arguments: Self.fields),
                    RedisCommand("HEXISTS", key: $0.key, "answer"),
                ]
            }
        )
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        var steps: [DoubtfulStep] = []
        var ended: [String] = []
        for (index, entry) in entries.enumerated() {
            var values: [String: String] = [:]
            for (field, value) in zip(Self.fields, replies[2 * index].array ?? []) where value.text != "" {
                values[field] = value.text
            }
            if values["token"] != entry.token || replies[2 * index + 1].integer == 1 {
                ended.append(members[index])
            } else if let until = values["until"].flatMap(Double.init), until <= Double(now) {
                steps.append(Self.step(entry.token, key: entry.key, values))
            }
        }
        await untrack(ended)
        return steps.sorted { ($0.since ?? 0, $0.id) < ($1.since ?? 0, $1.id) }
    }

    /// - Parameter answer: The step's result as JSON if it took effect. Nil lets it run again.
    /// - Returns: False if the step is no longer in doubt, in which case nothing has changed.
    package func resolve(_ step: DoubtfulStep, answer: [UInt8]?) async throws -> Bool {
        var arguments: [any RedisArgument] = [step.id]
        if let answer { arguments.append(results.keys?.encrypt(answer) ?? answer) }
        guard try await client.evaluate(OnceScripts.resolve, keys: [step.key], arguments: arguments).integer == 1
        else { return false }
        await untrack(["\(step.id) \(step.key)"])
        return true
    }

    private static func step(_ token: String, key: String, _ values: [String: String]) -> DoubtfulStep {
        var step = DoubtfulStep(
            id: token,
            name: values["name"] ?? key,
            reason: values["reason"] ?? "its worker died or lost its connection to Redis"
        )
        step.tenant = values["tenant"]
        step.client = values["client"]
        step.key = key
        step.task = values["task"]
        step.taskID = values["id"]
        step.since = values["since"].flatMap(Double.init).map { $0 / 1000 }
        return step
    }
}

extension Celery {
    /// Nil without Redis.
    package var onceStore: OnceStore? { results.map { OnceStore(client: $0.client, results: $0.commands) } }
}
