import ChardRedis

/// The reads and writes of tasks. Each document has a log of their writes, so that a redelivery does not repeat them.
extension StateDocuments {
    /// The keys of a document and of its log.
    private struct LoggedKeys {
        let document: String
        let log: String
    }

    /// The statuses with which a commit script rejects a write, besides those of ``StateReply``.
    private enum Rejection: Int {
        case duplicate = 2
        case stale = 3
    }

    package func load(_ name: String, checking write: TaskWrite.Identity?) async throws(StateError) -> LoadedDocument {
        let keys = try await loggedKeys(of: name)
        let arguments: [any RedisArgument] = [write?.id ?? "", write?.delivery.rawValue ?? "", write?.formerID ?? ""]
        let reply = try await evaluate(StateScripts.load, on: keys, arguments: arguments)
        guard let parts = reply.array, parts.count == 3, let milliseconds = parts[1].integer else {
            throw .wrongData(key: keys.document, reason: "the script's reply does not have three parts")
        }
        return LoadedDocument(
            document: try document(name, key: keys.document, parts[0]),
            timeToLive: milliseconds < 0 ? nil : .milliseconds(milliseconds),
            isApplied: parts[2].integer == 1
        )
    }

    package func ages(of writes: [TaskWrite.Identity], to name: String) async throws(StateError) -> [Int?] {
        let keys = try await loggedKeys(of: name)
        let arguments = writes.flatMap { [$0.id, $0.delivery.rawValue] }
        let reply = try await evaluate(StateScripts.ages, on: keys, arguments: arguments)
        return (reply.array ?? []).map { value in
            // The script returns -1 for a write that is not applied.
            guard let position = value.integer, position >= 0 else { return nil }
            return position
        }
    }

    package func commit(_ name: String, _ write: TaskWrite) async throws(StateError) -> TaskWrite.Outcome {
        let keys = try await loggedKeys(of: name)
        let expected =
            switch write.condition {
            case .any: "any"
            case .absent: "none"
            case .version(let version): String(version)
            }
        var arguments: [any RedisArgument] = [
            milliseconds(write.ttl),
            expected,
            write.identity.id,
            write.identity.delivery.rawValue,
            write.fence,
            write.identity.formerID,
            options.origin,
        ]

        let script: RedisScript
        switch write.action {
        case .write(let data):
            script = StateScripts.commitWrite
            arguments.append(try tail(data, options.newWriter(), keys.document))
        case .delete:
            script = StateScripts.commitDelete
        case .expire:
            script = StateScripts.commitExpire
        }

        let reply = try await evaluate(script, on: keys, arguments: arguments)
        let numbers = reply.array?.compactMap(\.integer) ?? []
        if numbers.count == 2, let rejection = Rejection(rawValue: numbers[0]) {
            switch rejection {
            case .duplicate: return .duplicate(version: numbers[1])
            case .stale: return .stale(fence: numbers[1])
            }
        }

        switch try StateReply(reply, key: keys.document) {
        case .done(let version): return .applied(version: version, timeToLive: write.ttl.resolved(standard: ttl))
        case .refused(let version): return .refused(version: version)
        case .missing: return .missing
        }
    }

    package func retire(_ writes: [TaskWrite.Identity], of name: String) async throws(StateError) {
        guard !writes.isEmpty else { return }
        let keys = try await loggedKeys(of: name)
        let ids: [any RedisArgument] = writes.suffix(StateScripts.loggedWrites).map(\.id)
        _ = try await evaluate(StateScripts.retire, on: keys, arguments: ids)
    }

    /// The hash tag puts the log into the document's cluster slot, and the prefix keeps it within the same ACL pattern.
    private func loggedKeys(of name: String) async throws(StateError) -> LoggedKeys {
        let prefix = try await prefixes(of: [name])[0]
        let key = prefix + (try kind.key(name))
        return LoggedKeys(document: key, log: "\(prefix)\(kind.frame.prefix){\(key)}:writes")
    }

    private func evaluate(
        _ script: RedisScript,
        on keys: LoggedKeys,
        arguments: [any RedisArgument]
    ) async throws(StateError) -> RedisValue {
        do throws(RedisError) {
            return try await client.evaluate(
                script,
                keys: [keys.document, keys.log],
                arguments: arguments,
                timeout: options.timeout
            )
        } catch {
            throw StateError.from(error, key: keys.document)
        }
    }
}
