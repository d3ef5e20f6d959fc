import ChardRedis

/// Bulk creation uses plain `SET … NX`, because a script for each document would cost Redis several times as much. For the
/// same reason, one message announces a whole batch: the version and the names, one per line.
extension StateDocuments {
    /// Creates many documents in few round trips.
    ///
    /// - Returns: The names that existed already. If a name is given twice, the first is created.
    /// - Throws: The first error. Some documents may have been created then.
    package func createMany(
        _ names: [String],
        ttl: Lifetime,
        _ source: @escaping Source
    ) async throws(StateError) -> [String] {
        guard !names.isEmpty else { return [] }
        // Parts reach the server in any order, so a repeated name must not be sent: it could overtake the first.
        let (firsts, repeats) = Self.separateRepeats(in: names)
        let batch = Batch(self, names: names, version: try await serverTime(), ttl: milliseconds(ttl))
        let existing = try await inParts(firsts.count) { part throws(StateError) in
            try await create(firsts[part], of: batch, from: source)
        }
        return (existing + repeats).sorted().map { names[$0] }
    }

    /// - Returns: The index of each name's first occurrence, and all other indices.
    private static func separateRepeats(in names: [String]) -> (firsts: [Int], repeats: [Int]) {
        var seen = Set<ExactName>(minimumCapacity: names.count)
        var firsts = [Int]()
        var repeats = [Int]()
        for (index, name) in names.enumerated() {
            if seen.insert(ExactName(text: name)).inserted { firsts.append(index) } else { repeats.append(index) }
        }
        return (firsts, repeats)
    }

    /// Compares bytes, as Redis does. `String` takes two Unicode normalizations of a name for one name.
    private struct ExactName: Hashable {
        let text: String

        static func == (one: Self, other: Self) -> Bool { one.text.utf8.elementsEqual(other.text.utf8) }
    }

    /// What all commands of one call share.
    private struct Batch {
        let names: [String]
        let version: Int
        let writer: String
        let start: [UInt8]
        let keyPrefix: [UInt8]
        let formerKeyPrefix: [UInt8]
        let keySuffix: [UInt8]
        let plainHeader: [UInt8]
        let end: [UInt8]

        init(_ documents: StateDocuments, names: [String], version: Int, ttl: String) {
            self.names = names
            self.version = version
            let options = ttl == "0" ? ["NX"] : ["NX", "PX", ttl]
            start = RESPWriter.begun(3 + options.count, "SET")
            writer = documents.options.newWriter()
            keyPrefix = Array((documents.options.namespace.prefix + documents.kind.frame.prefix).utf8)
            formerKeyPrefix = Array((documents.options.namespace.formerPrefix + documents.kind.frame.prefix).utf8)
            keySuffix = Array(documents.kind.frame.suffix.utf8)
            plainHeader = Array(String(version).utf8) + StateEnvelope.tail(of: [], writer: writer, compressAbove: 0)
            end = options.flatMap(RESPWriter.encoded)
        }
    }

    /// - Returns: The indices of the names that existed already.
    private func create(
        _ part: ArraySlice<Int>,
        of batch: Batch,
        from source: Source
    ) async throws(StateError) -> [Int] {
        let namespace = options.namespace
        // The indices of the names that have their former key.
        var former = Set<Int>()
        if namespace.prefix != namespace.formerPrefix {
            let keyPrefixes = try await prefixes(of: part.map { batch.names[$0] })
            for (index, prefix) in zip(part, keyPrefixes) where prefix != namespace.prefix { former.insert(index) }
        }

        let commands = try encode(part, of: batch, former: former, from: source)
        var isResent = false
        var replies: [RedisValue]
        do throws(StateError) {
            replies = try await send(commands, count: part.count)
        } catch  where error.isUncertain && !Task.isCancelled {
            isResent = true
            replies = try await send(commands, count: part.count)
        }

        var announcement = Array(String(batch.version).utf8)
        var refused: [Int] = []
        var failure: StateError?
        var channelPrefix = namespace.prefix
        func announce(_ index: Int) {
            // Watchers of this release subscribe to both channels.
            if former.contains(index) { channelPrefix = namespace.formerPrefix }
            announcement.append(UInt8(ascii: "\n"))
            announcement.append(contentsOf: batch.names[index].utf8)
        }

        for (index, reply) in zip(part, replies) {
            switch reply {
            case .null: refused.append(index)
            case .error(let line):
                if failure == nil { failure = .from(RedisServerError(line: line), key: try key(batch.names[index])) }
            default: announce(index)
            }
        }

        var existing: [Int] = []
        for (index, header) in zip(refused, try await headers(refused.map { batch.names[$0] })) {
            // The attempt whose reply was lost may have created it.
            if isResent, header?.writer == batch.writer { announce(index) } else { existing.append(index) }
        }

        if announcement.contains(UInt8(ascii: "\n")) {
            try await publish(announcement, on: channelPrefix + kind.bulkChannel)
        }
        if let failure { throw failure }
        return existing
    }

    /// The transaction keeps the origin directly before its announcement; see ``ChangeReader``.
    private func publish(_ announcement: [UInt8], on channel: String) async throws(StateError) {
        let commands = [
            RedisCommand("PUBLISH", key: channel, "{\(options.origin)}"),
            RedisCommand("PUBLISH", key: channel, announcement),
        ]
        for isLast in [false, true] {
            do throws(RedisError) {
                _ = try await client.transaction(commands, timeout: options.timeout)
                return
            } catch {
                let failure = StateError.from(error, key: channel)
                if isLast || !failure.isUncertain || Task.isCancelled { throw failure }
            }
        }
    }

    private func encode(
        _ part: ArraySlice<Int>,
        of batch: Batch,
        former: Set<Int>,
        from source: Source
    ) throws(StateError) -> [UInt8] {
        var commands = [UInt8]()
        var key = [UInt8]()
        var data = [UInt8]()
        for index in part {
            data.removeAll(keepingCapacity: true)
            try source(index, &data)
            let name = batch.names[index]
            try kind.check(name)
            key.removeAll(keepingCapacity: true)
            key.append(contentsOf: name.utf8)
            key.append(contentsOf: batch.keySuffix)
            commands.append(contentsOf: batch.start)
            let prefix = former.contains(index) ? batch.formerKeyPrefix : batch.keyPrefix
            RESPWriter.append(prefix: prefix, key.span, into: &commands)
            if options.keys == nil, data.count <= min(options.compressAbove, options.maxDocumentBytes) {
                RESPWriter.append(prefix: batch.plainHeader, data.span, into: &commands)
            } else {
                let content = try tail(data, batch.writer, try self.key(name))
                RESPWriter.append(prefix: Array(String(batch.version).utf8), content.span, into: &commands)
            }
            commands.append(contentsOf: batch.end)
            if index == part.first { commands.reserveCapacity(min(commands.count, 1_024) * (part.count + 32)) }
        }
        return commands
    }

    /// - Throws: `wrongData` if a key holds something other than a document.
    private func headers(_ names: [String]) async throws(StateError) -> [StateEnvelope?] {
        guard !names.isEmpty else { return [] }
        var keys: [String] = []
        for (name, prefix) in zip(names, try await prefixes(of: names)) { keys.append(prefix + (try kind.key(name))) }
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

    private var bulkChannel: String { options.namespace.prefix + kind.bulkChannel }

    /// Sends the command again if its reply is lost.
    private func sendTwice(_ command: RedisCommand) async throws(StateError) -> RedisValue {
        let pattern = options.namespace.prefix + kind.pattern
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
            throw StateError.from(error, key: options.namespace.prefix + kind.pattern)
        }
    }
}
