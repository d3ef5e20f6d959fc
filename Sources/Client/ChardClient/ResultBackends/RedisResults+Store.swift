import CeleryProtocol
import ChardRedis

extension RedisResults: ResultStore {
    package func isAborted(_ id: String) async throws -> Bool { try await meta(of: id)?.status == .aborted }

    package func uncountStart(_ start: String?, of message: MessageIdentity) async throws {
        let key = try await startsKey(of: message)
        _ = try await client.evaluate(
            Self.uncountScript,
            keys: [key],
            arguments: [start ?? "", commands.namespace.mark]
        )
    }

    private static let uncountScript = LuaLibrary.client.script(PackageResources.start_uncount_lua)

    // MARK: Groups and chords

    package func prepare(
        groups: [ResultTuple],
        chords sizes: [(group: String, size: Int)],
        isForTask: Bool
    ) async throws {
        let whenFull: FullServer.Policy = isForTask ? .useReserve : .reject
        var commands = groups.map(saveCommand)
        for (group, size) in sizes {
            commands.append(RedisCommand("DEL", key: chords.key(group, ".c")))
            commands.append(setCommand(chords.key(group, ".s"), Array(String(size).utf8)))
        }
        let replies: [RedisValue]
        do {
            replies = try await client.pipeline(commands, whenFull: whenFull)
        } catch {
            guard case .lost = error else { throw error }
            // No message has been published yet, so a repeat is harmless. It waits for the next connection.
            replies = try await client.pipeline(commands, whenFull: whenFull)
        }
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
    }

    package func groupDocument(_ id: String) async throws -> [UInt8]? {
        try await client.send(RedisCommand("GET", key: chords.key(id))).bytes
    }

    package func deleteGroup(_ id: String) async throws {
        _ = try await client.send(RedisCommand("DEL", key: chords.key(id)))
    }

    package func growChord(_ group: String) async throws {
        _ = try await client.send(RedisCommand("INCRBY", key: chords.key(group, ".t"), "1"))
    }

    package func count(_ part: ChordPart, token: String) async throws -> ChordCount {
        let counting = chords.countPart(
            of: part.group,
            task: part.task,
            index: part.index,
            part: commands.protect(part.json),
            token: token,
            isFirst: part.isFirst,
            size: part.size
        )
        return ChordCount(reply: try await call(counting, whenFull: .useReserve))
    }

    package func chordParts(_ group: String) async throws -> [[UInt8]?] {
        (try await client.send(chords.parts(of: group)).array ?? []).map(\.bytes)
    }

    package func extendChordLease(_ group: String, token: String) async throws -> Bool {
        try await call(chords.extendLease(of: group, token: token)).integer == 1
    }

    package func finishChord(_ group: String, token: String) async throws {
        _ = try await call(chords.finish(group, token: token))
    }

    package func abandonChord(_ group: String) async throws {
        _ = try await client.send(RedisCommand("DEL", key: chords.key(group, ".s")))
    }

    func call(
        _ call: ChordCommands.RedisCall,
        whenFull: FullServer.Policy? = nil
    ) async throws(RedisError) -> RedisValue {
        try await client.evaluate(call.script, keys: call.keys, arguments: call.arguments, whenFull: whenFull)
    }
}

extension ChordCount {
    /// The script's count of the parts of a chord that has already finished.
    private static let finishedMark = -1

    /// Reads the number of finished parts, the number of added parts, the chord's size and whether the caller has the claim.
    fileprivate init(reply: RedisValue) {
        let numbers = (reply.array ?? []).map { $0.integer ?? $0.text.flatMap(Int.init) }
        guard numbers.count == 4, let count = numbers[0], let added = numbers[1] else {
            self = .incomplete
            return
        }
        let size = numbers[2]
        let hasClaim = numbers[3] == 1

        if count == Self.finishedMark {
            self = .done
        } else if hasClaim {
            self = .ours
        } else if let size, count >= size + added {
            self = .others
        } else {
            self = .incomplete
        }
    }
}
