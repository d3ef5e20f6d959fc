import ChardIO
import ChardRedis

/// Documents of one kind in Redis: created once, changed by version, announced. Sessions and agents' states are such
/// documents.
///
/// Methods may be called from any task; calls of many tasks share one connection and are pipelined. A write whose answer
/// is lost is looked up and repeated where that is safe; where nobody can know, it throws `.redis` with
/// `isUncertain`.
package struct StateDocuments: DocumentStorage {
    let kind: StateKind
    let client: RedisClient
    let options: StateOptions
    /// Nil for ever.
    let ttl: Duration?

    // MARK: One document

    /// - Throws: `exists` when there is one of that name.
    @discardableResult
    package func create(
        _ name: String,
        _ data: [UInt8],
        ttl: Lifetime = .standard
    ) async throws(StateError) -> StateDocument {
        let key = try await locate(name)
        let writer = options.newWriter()
        let arguments =
            [try tail(data, writer, key), milliseconds(ttl), writer] as [any RedisArgument]
        switch try await repeated(StateScripts.create, key: key, arguments) {
        case .done(let version): return StateDocument(name: name, version: version, data: data)
        case .refused, .missing: throw .exists(key: key)
        }
    }

    /// Creates or replaces, whatever is there. Not repeated by itself when the answer is lost.
    @discardableResult
    package func put(
        _ name: String,
        _ data: [UInt8],
        ttl: Lifetime = .standard
    ) async throws(StateError) -> StateDocument {
        let key = try await locate(name)
        let content = try tail(data, options.newWriter(), key)
        let reply = try await evaluate(StateScripts.put, key: key, [content, milliseconds(ttl)])
        guard case .done(let version) = reply else { throw .missing(key: key) }
        return StateDocument(name: name, version: version, data: data)
    }

    package func read(_ name: String) async throws(StateError) -> StateDocument? {
        let key = try await locate(name)
        return try document(name, key: key, try await send(RedisCommand("GET", key: key), key: key))
    }

    /// Replaces the version that the caller has read.
    ///
    /// - Throws: `conflict` when it has another one by now, `missing`.
    @discardableResult
    package func replace(
        _ read: StateDocument,
        with data: [UInt8],
        ttl: Lifetime = .standard
    ) async throws(StateError) -> StateDocument {
        let key = try await locate(read.name)
        let writer = options.newWriter()
        let arguments = [try tail(data, writer, key), milliseconds(ttl), String(read.version)] as [any RedisArgument]
        let reply: StateReply
        do throws(StateError) {
            reply = try await evaluate(StateScripts.update, key: key, arguments)
        } catch  where error.isUncertain {
            reply = try await outcome(of: writer, after: read.version, key: key, arguments, error)
        }
        switch reply {
        case .done(let version): return StateDocument(name: read.name, version: version, data: data)
        case .refused(let version): throw .conflict(key: key, expected: read.version, found: version)
        case .missing: throw .missing(key: key)
        }
    }

    /// - Parameter version: Only this one; nil for any.
    /// - Returns: Whether there was one.
    @discardableResult
    package func delete(_ name: String, version: Int? = nil) async throws(StateError) -> Bool {
        let key = try await locate(name)
        switch try await repeated(StateScripts.delete, key: key, [version.map { String($0) } ?? "any"]) {
        case .done: return true
        case .missing: return false
        case .refused(let found): throw .conflict(key: key, expected: version ?? 0, found: found)
        }
    }

    package func expire(_ name: String, _ ttl: Lifetime) async throws(StateError) -> Bool {
        try await repeated(StateScripts.expire, key: try await locate(name), [milliseconds(ttl)]) != .missing
    }

    package func timeToLive(_ name: String) async throws(StateError) -> Duration? {
        let key = try await locate(name)
        let value = try await send(RedisCommand("PTTL", key: key), key: key)
        return value.integer.flatMap { $0 < 0 ? nil : .milliseconds($0) }
    }

    // MARK: Commands

    package func key(_ name: String) throws(StateError) -> String { options.namespace.prefix + (try kind.key(name)) }

    /// The key that has the document, which may be its former key.
    func locate(_ name: String) async throws(StateError) -> String { try await options.key(kind.key(name), on: client) }

    /// What precedes the key of each document.
    func prefixes(of names: some Collection<String>) async throws(StateError) -> [String] {
        let namespace = options.namespace
        guard namespace.prefix != namespace.formerPrefix else { return names.map { _ in namespace.prefix } }
        var unprefixed: [String] = []
        for name in names { unprefixed.append(try kind.key(name)) }
        return try await options.prefixes(of: unprefixed, on: client)
    }

    func milliseconds(_ lifetime: Lifetime) -> String { Self.milliseconds(lifetime.resolved(standard: ttl)) }

    static func milliseconds(_ ttl: Duration?) -> String {
        guard let ttl else { return "0" }
        return String(max(1, ttl.nanoseconds / 1_000_000))
    }

    func tail(_ data: [UInt8], _ writer: String, _ key: String) throws(StateError) -> [UInt8] {
        guard data.count <= options.maxDocumentBytes else {
            throw .tooLarge(key: key, bytes: data.count, limit: options.maxDocumentBytes)
        }
        return StateEnvelope.tail(of: data, writer: writer, compressAbove: options.compressAbove, keys: options.keys)
    }

    func document(_ name: String, key: String, _ value: RedisValue) throws(StateError) -> StateDocument? {
        if let error = value.firstError { throw StateError.from(error, key: key) }
        guard let bytes = value.bytes else { return nil }
        let (envelope, content) = try StateEnvelope.parse(bytes[...], key: key)
        let data = try envelope.unpack(content, key: key, maxBytes: options.maxDocumentBytes)
        return StateDocument(name: name, version: envelope.version, data: data)
    }

    func send(_ command: RedisCommand, key: String) async throws(StateError) -> RedisValue {
        do throws(RedisError) {
            return try await client.send(command, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
        }
    }

    func evaluate(
        _ script: RedisScript,
        key: String,
        _ arguments: [any RedisArgument]
    ) async throws(StateError) -> StateReply {
        let arguments = arguments + [options.origin]
        let value: RedisValue
        do throws(RedisError) {
            value = try await client.evaluate(script, keys: [key], arguments: arguments, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
        }
        return try StateReply(value, key: key)
    }
}
