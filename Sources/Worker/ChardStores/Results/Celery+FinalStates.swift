import CeleryProtocol
import ChardClient
import ChardRedis

/// The final state of a task, as the result backend holds it.
package enum StoredFinalState: Sendable {
    case readable(ResultMeta)
    /// The task has ended, but its result is too deep or has an unknown type. The text says which.
    case unreadable(String)
}

extension Celery {
    /// Reads many states from Redis in one round trip.
    ///
    /// - Returns: By ID, the tasks that have ended. Results that are not JSON are left out.
    package func finalStates(of ids: [String]) async throws -> [String: StoredFinalState] {
        guard let results, !ids.isEmpty else { return [:] }
        let replies = try await results.client.pipeline(
            ids.map { RedisCommand("GET", key: results.commands.key(of: $0)) }
        )
        var states: [String: StoredFinalState] = [:]
        for (id, reply) in zip(ids, replies) {
            guard
                let text = try? reply.bytes.map({ try StoredPayload.text($0, maxBytes: DecodingLimits().maxBodyBytes) })
            else { continue }
            do {
                let meta = try ResultMeta(json: text)
                if meta.status.isReady { states[id] = .readable(meta) }
            } catch {
                let hasEnded = ["SUCCESS", "FAILURE"].contains { text.starts(with: #"{"status": "\#($0)""#.utf8) }
                if hasEnded { states[id] = .unreadable("\(error)") }
            }
        }
        return states
    }
}
