import ChardHTTP
import ChardIO
import Foundation

/// The store of keys and values.
extension ConsulClient {
    /// One key, as a quorum of the servers has it at this moment; nil when there is none.
    package func entry(_ key: String) async throws -> ConsulEntry? {
        let attempt = "reading key \(key)"
        let answer = try await send("GET", path(key), query: [("consistent", nil)], allowed: [404], attempt: attempt)
        return answer.status == 404 ? nil : try decode([ConsulEntry].self, answer, attempt: attempt).first
    }

    /// All keys below a prefix, once they are not as they were at `index`, or after `wait`.
    package func entries(
        below prefix: String,
        after index: UInt64 = 0,
        wait: Duration = ConsulClient.blockingWait
    ) async throws -> ConsulQuery<[ConsulEntry]> {
        let attempt = "reading the keys under \(prefix)"
        var query: [(String, String?)] = [("recurse", nil)]
        if index > 0 { query += [("index", "\(index)"), ("wait", wait.consulText)] }
        let answer = try await send(
            "GET",
            path(prefix),
            query: query,
            wait: index > 0 ? wait : .zero,
            allowed: [404],
            attempt: attempt
        )
        let value = answer.status == 404 ? [] : try decode([ConsulEntry].self, answer, attempt: attempt)
        return ConsulQuery(value: value, index: ConsulQuery<Void>.next(after: index, answer.index))
    }

    /// Takes the key's lock for the session and writes its value, in one step, if the key is as it was seen.
    ///
    /// - Parameter seen: The `modifyIndex` it had; nil: there was no such key.
    /// - Returns: Whether it was done; if not, somebody else has the lock or changed the key.
    package func lock(_ key: String, value: String, session: String, seen: UInt64?) async throws -> Bool {
        let check: JSONValue =
            seen.map { .object(["Verb": .string("check-index"), "Key": .string(key), "Index": .integer(Int($0))]) }
            ?? .object(["Verb": .string("check-not-exists"), "Key": .string(key)])
        let take: JSONValue = .object([
            "Verb": .string("lock"), "Key": .string(key), "Session": .string(session),
            "Value": .string(Data(value.utf8).base64EncodedString()),
        ])
        let body: JSONValue = .array([.object(["KV": check]), .object(["KV": take])])
        let attempt = "acquiring the lock \(key)"
        let answer = try await send("PUT", "txn", body: body, allowed: [409], attempt: attempt)
        guard answer.status == 409 else { return true }
        let refusal = try decode(Refusal.self, answer, attempt: attempt)
        if let reason = refusal.reason { throw refused(attempt, reason) }
        return false
    }

    /// Why a transaction was not carried out.
    struct Refusal: Decodable {
        struct Problem: Decodable { var What: String }
        var Errors: [Problem]?

        /// nil: somebody else has the lock, had it a moment ago, or was faster.
        var reason: String? {
            let reasons = (Errors ?? []).map(\.What)
            return reasons.first { reason in
                !["failed index check", "failed to check index"].contains(where: reason.hasPrefix)
                    && !["lock is already held", "due to lock delay", " exists"].contains(where: reason.hasSuffix)
            }
        }
    }

    /// Lets go of the key's lock, which is then free at once.
    package func release(_ key: String, value: String, session: String) async throws {
        let query = [("release", Optional(session))]
        _ = try await send("PUT", path(key), query: query, bytes: Array(value.utf8), attempt: "releasing \(key)")
    }

    private func path(_ key: String) -> String {
        "kv/"
            + key.split(separator: "/", omittingEmptySubsequences: false).map { URLParts.encode(String($0)) }
            .joined(separator: "/")
    }
}
