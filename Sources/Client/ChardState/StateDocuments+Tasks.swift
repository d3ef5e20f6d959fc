import ChardRedis

extension StateDocuments {
    package func load(_ name: String, checking write: TaskWrite.Identity?) async throws(StateError) -> LoadedDocument {
        let (key, log) = try await locateWithLog(name)
        let reply = try await evaluateWithLog(
            StateScripts.load,
            key,
            log,
            [write?.id ?? "", write?.delivery.rawValue ?? "", write?.formerID ?? ""]
        )
        guard let parts = reply.array, parts.count == 3, let milliseconds = parts[1].integer else {
            throw .wrongData(key: key, reason: "the script's reply does not have three parts")
        }
        return LoadedDocument(
            document: try document(name, key: key, parts[0]),
            timeToLive: milliseconds < 0 ? nil : .milliseconds(milliseconds),
            isApplied: parts[2].integer == 1
        )
    }

    package func ages(of writes: [TaskWrite.Identity], to name: String) async throws(StateError) -> [Int?] {
        let (key, log) = try await locateWithLog(name)
        let arguments = writes.flatMap { [$0.id, $0.delivery.rawValue] }
        let reply = try await evaluateWithLog(StateScripts.ages, key, log, arguments)
        return (reply.array ?? []).map { $0.integer.flatMap { $0 < 0 ? nil : $0 } }
    }

    package func commit(_ name: String, _ write: TaskWrite) async throws(StateError) -> TaskWrite.Outcome {
        let (key, log) = try await locateWithLog(name)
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
            arguments.append(try tail(data, options.newWriter(), key))
        case .delete:
            script = StateScripts.commitDelete
        case .expire:
            script = StateScripts.commitExpire
        }

        let reply = try await evaluateWithLog(script, key, log, arguments)
        let numbers = reply.array?.compactMap(\.integer) ?? []
        if numbers.count == 2, numbers[0] == 2 { return .duplicate(version: numbers[1]) }
        if numbers.count == 2, numbers[0] == 3 { return .stale(fence: numbers[1]) }
        switch try StateReply(reply, key: key) {
        case .done(let version): return .applied(version: version, timeToLive: write.ttl.resolved(standard: ttl))
        case .refused(let version): return .refused(version: version)
        case .missing: return .missing
        }
    }

    package func retire(_ writes: [TaskWrite.Identity], of name: String) async throws(StateError) {
        guard !writes.isEmpty else { return }
        let (key, log) = try await locateWithLog(name)
        _ = try await evaluateWithLog(
            StateScripts.retire,
            key,
            log,
            writes.suffix(StateScripts.loggedWrites).map(\.id)
        )
    }

    /// The hash tag puts the log into the document's cluster slot, and the prefix keeps it within the same ACL pattern.
    private func locateWithLog(_ name: String) async throws(StateError) -> (key: String, log: String) {
        let prefix = try await prefixes(of: [name])[0]
        let key = prefix + (try kind.key(name))
        return (key, "\(prefix)\(kind.frame.prefix){\(key)}:writes")
    }

    private func evaluateWithLog(
        _ script: RedisScript,
        _ key: String,
        _ log: String,
        _ arguments: [any RedisArgument]
    ) async throws(StateError) -> RedisValue {
        do throws(RedisError) {
            return try await client.evaluate(script, keys: [key, log], arguments: arguments, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
        }
    }
}
