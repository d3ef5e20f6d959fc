import ChardRedis

/// Bulk creation uses plain `SET … NX`, because a script for each document would cost Redis several times as much. For the
/// same reason, one message announces a whole batch: the version and the names, one per line.
extension StateDocuments {
    /// Creates many documents in few round trips.
    ///
    /// - Returns: The names that existed already. If a name is given twice, the first is created.
    /// - Throws: The first error. Some documents may have been created then.
    package func createMany(count: Int, ttl: Lifetime, _ source: @escaping Source) async throws(StateError) -> [String]
    {
        guard count > 0 else { return [] }
        let batch = Batch(self, version: try await serverTime(), ttl: milliseconds(ttl))
        return try await inParts(count) { part throws(StateError) in try await create(part, of: batch, from: source) }
    }

    /// The bytes that all commands of one call share.
    private struct Batch {
        let version: Int
        let writer = StateEnvelope.newWriter()
        let start: [UInt8]
        let keyPrefix: [UInt8]
        let keySuffix: [UInt8]
        let plainHeader: [UInt8]
        let end: [UInt8]

        init(_ documents: StateDocuments, version: Int, ttl: String) {
            self.version = version
            let options = ttl == "0" ? ["NX"] : ["NX", "PX", ttl]
            start = RESPWriter.begun(3 + options.count, "SET")
            keyPrefix = Array((documents.options.keyPrefix + documents.kind.frame.prefix).utf8)
            keySuffix = Array(documents.kind.frame.suffix.utf8)
            plainHeader = Array(String(version).utf8) + StateEnvelope.tail(of: [], writer: writer, compressAbove: 0)
            end = options.flatMap(RESPWriter.encoded)
        }
    }

    private func create(_ part: Range<Int>, of batch: Batch, from source: Source) async throws(StateError) -> [String] {
        let (names, commands) = try encode(part, of: batch, from: source)
        var isResent = false
        var replies: [RedisValue]
        do throws(StateError) {
            replies = try await send(commands, count: names.count)
        } catch  where error.isUncertain && !Task.isCancelled {
            isResent = true
            replies = try await send(commands, count: names.count)
        }
        var announcement = Array(String(batch.version).utf8)
        var refused: [String] = []
        var failure: StateError?
        func announce(_ name: String) {
            announcement.append(UInt8(ascii: "\n"))
            announcement.append(contentsOf: name.utf8)
        }
        for (name, reply) in zip(names, replies) {
            switch reply {
            case .null: refused.append(name)
            case .error(let line):
                if failure == nil { failure = .from(RedisServerError(line: line), key: try key(name)) }
            default: announce(name)
            }
        }
        var existing: [String] = []
        for (name, header) in zip(refused, try await headers(refused)) {
            // The attempt whose reply was lost may have created it.
            if isResent, header?.writer == batch.writer { announce(name) } else { existing.append(name) }
        }
        if announcement.contains(UInt8(ascii: "\n")) {
            _ = try await sendTwice(RedisCommand("PUBLISH", bulkChannel, announcement))
        }
        if let failure { throw failure }
        return existing
    }

    private func encode(
        _ part: Range<Int>,
        of batch: Batch,
        from source: Source
    ) throws(StateError) -> (names: [String], commands: [UInt8]) {
        var names: [String] = []
        names.reserveCapacity(part.count)
        var (commands, key, data) = ([UInt8](), [UInt8](), [UInt8]())
        for index in part {
            data.removeAll(keepingCapacity: true)
            let name = try source(index, &data)
            try kind.check(name)
            names.append(name)
            key.removeAll(keepingCapacity: true)
            key.append(contentsOf: name.utf8)
            key.append(contentsOf: batch.keySuffix)
            commands.append(contentsOf: batch.start)
            RESPWriter.append(prefix: batch.keyPrefix, key.span, into: &commands)
            if options.keys == nil, data.count <= min(options.compressAbove, options.maxDocumentBytes) {
                RESPWriter.append(prefix: batch.plainHeader, data.span, into: &commands)
            } else {
                let content = try tail(data, batch.writer, try self.key(name))
                RESPWriter.append(prefix: Array(String(batch.version).utf8), content.span, into: &commands)
            }
            commands.append(contentsOf: batch.end)
            if index == part.lowerBound { commands.reserveCapacity(min(commands.count, 1_024) * (part.count + 32)) }
        }
        return (names, commands)
    }

    /// - Throws: `wrongData` if a key holds something other than a document.
    private func headers(_ names: [String]) async throws(StateError) -> [StateEnvelope?] {
        guard !names.isEmpty else { return [] }
        var keys: [String] = []
        for name in names { keys.append(try key(name)) }
        let commands = keys.map { RedisCommand("GETRANGE", key: $0, 0, StateEnvelope.maxHeader - 1) }
        var headers: [StateEnvelope?] = []
        for (key, value) in zip(keys, try await pipeline(commands, key: keys[0])) {
            if let error = value.firstError { throw StateError.from(error, key: key) }
            let bytes = value.bytes ?? []
            headers.append(bytes.isEmpty ? nil : try StateEnvelope.parse(bytes[...], key: key).0)
        }
        return headers
    }

    /// In microseconds: the first version of a document, as in ``StateScripts``.
    private func serverTime() async throws(StateError) -> Int {
        let parts = try await sendTwice(RedisCommand("TIME")).array?.compactMap { $0.text.flatMap { Int($0) } } ?? []
        guard parts.count == 2 else { throw .wrongData(key: bulkChannel, reason: "the reply to TIME is not a time") }
        return parts[0] * 1_000_000 + parts[1]
    }

    private var bulkChannel: String { options.keyPrefix + kind.bulkChannel }

    /// Sends the command again if its reply is lost.
    private func sendTwice(_ command: RedisCommand) async throws(StateError) -> RedisValue {
        let pattern = options.keyPrefix + kind.pattern
        do throws(StateError) {
            return try await send(command, key: pattern)
        } catch  where error.isUncertain && !Task.isCancelled {
            return try await send(command, key: pattern)
        }
    }

    private func send(_ commands: [UInt8], count: Int) async throws(StateError) -> [RedisValue] {
        do throws(RedisError) {
            return try await client.pipeline(encoded: commands, count: count, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: options.keyPrefix + kind.pattern)
        }
    }
}
