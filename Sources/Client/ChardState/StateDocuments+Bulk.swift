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
        let version = try await serverTime()
        let batch = Batch(self, names: names, version: version, ttl: ttl.resolved(standard: self.ttl))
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
        /// A `SET` command up to its key.
        let commandStart: [UInt8]
        let keyPrefix: [UInt8]
        let formerKeyPrefix: [UInt8]
        let keySuffix: [UInt8]
        /// What precedes the data of a document that is neither compressed nor encrypted.
        let plainHeader: [UInt8]
        /// The options that follow the value.
        let commandEnd: [UInt8]

        /// - Parameter ttl: Nil if the documents never expire.
        init(_ documents: StateDocuments, names: [String], version: Int, ttl: Duration?) {
            self.names = names
            self.version = version
            let options = ttl == nil ? ["NX"] : ["NX", "PX", StateDocuments.milliseconds(ttl)]
            commandStart = RESPWriter.begun(3 + options.count, "SET")
            writer = documents.options.newWriter()
            keyPrefix = Array((documents.options.namespace.prefix + documents.kind.frame.prefix).utf8)
            formerKeyPrefix = Array((documents.options.namespace.formerPrefix + documents.kind.frame.prefix).utf8)
            keySuffix = Array(documents.kind.frame.suffix.utf8)
            plainHeader = Array(String(version).utf8) + StateEnvelope.tail(of: [], writer: writer, compressAbove: 0)
            commandEnd = options.flatMap(RESPWriter.encoded)
        }
    }

    /// What Redis has done with the `SET` commands of one part. The numbers are indices of the batch's names.
    private struct Outcome {
        var created: [Int] = []
        /// The names whose keys existed.
        var refused: [Int] = []
        var firstFailure: StateError?
    }

    /// - Returns: The indices of the names that existed already.
    private func create(
        _ part: ArraySlice<Int>,
        of batch: Batch,
        from source: Source
    ) async throws(StateError) -> [Int] {
        let namespace = options.namespace
        var former = Set<Int>()
        if namespace.prefix != namespace.formerPrefix { former = try await indicesWithFormerKey(in: part, of: batch) }

        let commands = try encode(part, of: batch, former: former, from: source)
        let (replies, wasResent) = try await sendAgainIfUncertain(commands, count: part.count)
        var outcome = try classify(replies, for: part, of: batch)

        var existing: [Int] = []
        let refusedHeaders = try await headers(of: outcome.refused.map { batch.names[$0] })
        for (index, header) in zip(outcome.refused, refusedHeaders) {
            // The attempt whose reply was lost may have created it.
            let isOwn = wasResent && header?.writer == batch.writer
            if isOwn { outcome.created.append(index) } else { existing.append(index) }
        }

        if !outcome.created.isEmpty {
            // Watchers of this release subscribe to both channels.
            let prefix = outcome.created.contains(where: former.contains) ? namespace.formerPrefix : namespace.prefix
            try await publish(announcement(of: outcome.created, in: batch), on: prefix + kind.bulkChannel)
        }
        if let failure = outcome.firstFailure { throw failure }
        return existing
    }

    /// The indices of the names whose keys have the namespace's former prefix.
    private func indicesWithFormerKey(in part: ArraySlice<Int>, of batch: Batch) async throws(StateError) -> Set<Int> {
        let keyPrefixes = try await prefixes(of: part.map { batch.names[$0] })
        var indices = Set<Int>()
        for (index, prefix) in zip(part, keyPrefixes) where prefix != options.namespace.prefix { indices.insert(index) }
        return indices
    }

    private func classify(
        _ replies: [RedisValue],
        for part: ArraySlice<Int>,
        of batch: Batch
    ) throws(StateError) -> Outcome {
        var outcome = Outcome()
        for (index, reply) in zip(part, replies) {
            switch reply {
            case .null:
                outcome.refused.append(index)
            case .error(let line):
                guard outcome.firstFailure == nil else { continue }
                outcome.firstFailure = .from(RedisServerError(line: line), key: try key(batch.names[index]))
            default:
                outcome.created.append(index)
            }
        }
        return outcome
    }

    private func announcement(of created: [Int], in batch: Batch) -> [UInt8] {
        var announcement = Array(String(batch.version).utf8)
        for index in created {
            announcement.append(UInt8(ascii: "\n"))
            announcement.append(contentsOf: batch.names[index].utf8)
        }
        return announcement
    }

    /// The transaction keeps the origin directly before its announcement; see ``ChangeReader``.
    private func publish(_ announcement: [UInt8], on channel: String) async throws(StateError) {
        let commands = [
            RedisCommand("PUBLISH", key: channel, "{\(options.origin)}"),
            RedisCommand("PUBLISH", key: channel, announcement),
        ]
        do throws(StateError) {
            try await sendTransaction(commands, key: channel)
        } catch  where error.isUncertain && !Task.isCancelled {
            try await sendTransaction(commands, key: channel)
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
            commands.append(contentsOf: batch.commandStart)
            let prefix = former.contains(index) ? batch.formerKeyPrefix : batch.keyPrefix
            RESPWriter.append(prefix: prefix, key.span, into: &commands)
            if options.keys == nil, data.count <= min(options.compressAbove, options.maxDocumentBytes) {
                RESPWriter.append(prefix: batch.plainHeader, data.span, into: &commands)
            } else {
                let content = try tail(data, batch.writer, try self.key(name))
                RESPWriter.append(prefix: Array(String(batch.version).utf8), content.span, into: &commands)
            }
            commands.append(contentsOf: batch.commandEnd)
            // The first command is an estimate of the others, unless it is large.
            if index == part.first { commands.reserveCapacity(min(commands.count, 1_024) * (part.count + 32)) }
        }
        return commands
    }

    /// - Throws: `wrongData` if a key holds something other than a document.
    private func headers(of names: [String]) async throws(StateError) -> [StateEnvelope?] {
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
        let parts =
            try await sendAgainIfUncertain(RedisCommand("TIME")).array?.compactMap { $0.text.flatMap { Int($0) } } ?? []
        guard parts.count == 2 else { throw .wrongData(key: bulkChannel, reason: "the reply to TIME is not a time") }
        return parts[0] * 1_000_000 + parts[1]
    }

    private var bulkChannel: String { options.namespace.prefix + kind.bulkChannel }

    /// Sends the command again if its reply is lost.
    private func sendAgainIfUncertain(_ command: RedisCommand) async throws(StateError) -> RedisValue {
        let pattern = options.namespace.prefix + kind.pattern
        do throws(StateError) {
            return try await send(command, key: pattern)
        } catch  where error.isUncertain && !Task.isCancelled {
            return try await send(command, key: pattern)
        }
    }

    /// Sends the pipeline again if its replies are lost.
    private func sendAgainIfUncertain(
        _ commands: [UInt8],
        count: Int
    ) async throws(StateError) -> (replies: [RedisValue], wasResent: Bool) {
        do throws(StateError) {
            return (try await send(commands, count: count), false)
        } catch  where error.isUncertain && !Task.isCancelled {
            return (try await send(commands, count: count), true)
        }
    }

    private func sendTransaction(_ commands: [RedisCommand], key: String) async throws(StateError) {
        do throws(RedisError) {
            _ = try await client.transaction(commands, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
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
