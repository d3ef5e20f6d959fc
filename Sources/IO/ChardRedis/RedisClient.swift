import ChardIO

/// A Redis client for any task: calls from everywhere share one connection and are pipelined.
///
/// While there is no connection, calls wait for one until their time is up. A call that had been sent when the
/// connection broke throws `lost`: whether to repeat it is the caller's decision. Calls that one task makes one after
/// the other are carried out in that order. Not for commands that block on the server (BLPOP, WAIT): they would hold up
/// everybody's calls. ``FullServer`` describes the parameter `whenFull`, whose default is in the client's options.
package final class RedisClient: Sendable {
    package let url: RedisURL
    package let fullServer: FullServer
    private let options: RedisClientOptions
    private let inbox: RedisInbox<RedisCall>
    private let reactor: Reactor?

    @TaskLocal private static var hasFallback = false

    /// A client with a thread of its own. It connects at once; nothing is thrown when the server is away.
    package init(url: RedisURL, options: RedisClientOptions = .init()) {
        let inbox = RedisInbox<RedisCall>(limit: options.maxWaitingCalls)
        self.url = url
        self.options = options
        self.inbox = inbox
        fullServer = FullServer(url: url, options: options)
        reactor = Reactor(name: "chard-redis") { waker in
            [RedisClientSource(url: url, options: options, inbox: inbox, waker: waker)]
        }
    }

    /// A client whose connection lives on a reactor that the caller makes; calls wait until `makeSource` was called
    /// there.
    package init(unattachedTo url: RedisURL, options: RedisClientOptions = .init()) {
        self.url = url
        self.options = options
        inbox = RedisInbox(limit: options.maxWaitingCalls)
        fullServer = FullServer(url: url, options: options)
        reactor = nil
    }

    deinit { close() }

    /// Makes the connection of an unattached client. To be called once, on the reactor's thread.
    package func makeSource(waker: Waker) -> any ReactorSource {
        RedisClientSource(url: url, options: options, inbox: inbox, waker: waker)
    }

    /// Ends the connection; waiting and later calls throw `closed`. Returns at once.
    package func close() {
        inbox.close()
        reactor?.stop()
    }

    /// For a caller that has a fallback. Its calls fail as soon as the connection is down, instead of waiting for the next.
    package static func failingDuringOutage<Value>(
        _ body: nonisolated(nonsending) () async throws -> Value
    ) async rethrows -> Value {
        try await $hasFallback.withValue(true) { try await body() }
    }

    /// Sends one command.
    ///
    /// - Parameter timeout: For this call; the client's default if `nil`.
    /// - Throws: `RedisError`; a server's error reply as `.server`.
    package func send(
        _ command: RedisCommand,
        timeout: Duration? = nil,
        whenFull: FullServer.Policy? = nil
    ) async throws(RedisError) -> RedisValue {
        let values = try await call(command.name, command.bytes, replies: 1, timeout: timeout, whenFull: whenFull)
        return try values.first.orThrow()
    }

    /// Sends commands in one go. Others' commands do not come between them, but they are no transaction; in a cluster
    /// each goes to the node of its key, and they are carried out in any order. So are those that a full server rejects.
    ///
    /// - Returns: One reply per command; a command that failed has an `.error`.
    package func pipeline(
        _ commands: [RedisCommand],
        timeout: Duration? = nil,
        whenFull: FullServer.Policy? = nil
    ) async throws(RedisError) -> [RedisValue] {
        guard !commands.isEmpty else { return [] }
        let name = commands.count == 1 ? commands[0].name : "\(commands.count) commands"
        return try await call(name, Self.join(commands), replies: commands.count, timeout: timeout, whenFull: whenFull)
    }

    /// Like `pipeline`, for `count` commands that ``RESPWriter`` has written into one buffer.
    package func pipeline(
        encoded bytes: [UInt8],
        count: Int,
        timeout: Duration? = nil
    ) async throws(RedisError) -> [RedisValue] {
        count == 0 ? [] : try await call("\(count) commands", bytes, replies: count, timeout: timeout, whenFull: nil)
    }

    /// Sends commands between MULTI and EXEC: all are carried out, with nothing in between, or none. In a cluster their
    /// keys must be in one slot.
    ///
    /// - Returns: One reply per command, as EXEC gives them: one that failed while running has an `.error`.
    /// - Throws: `.server` when a command was refused before EXEC; then none was carried out.
    package func transaction(
        _ commands: [RedisCommand],
        timeout: Duration? = nil
    ) async throws(RedisError) -> [RedisValue] {
        guard !commands.isEmpty else { return [] }
        let bytes = Self.join([RedisCommand("MULTI")] + commands + [RedisCommand("EXEC")])
        let replies = try await call("MULTI", bytes, replies: commands.count + 2, timeout: timeout)
        switch replies.last {
        case .array(let values): return values
        case .null: throw .transactionAborted
        default:
            // EXECABORT only says that something was refused; the refusal itself says what.
            let refusal = replies.lazy.compactMap(\.firstError).first
            guard let refusal else { throw unexpected("the reply to EXEC is not an array") }
            guard fullServer.noteRejection(refusal),
                let forced = fullServer.force(RESPReader.commands(in: Self.join(commands)), options.whenFull),
                let reply = try await call("EVAL", forced.bytes, replies: 1, timeout: timeout).first,
                !FullServer.isUnsupported(reply)
            else { throw .server(refusal) }
            if case .error(let line) = reply { throw .server(RedisServerError(line: line)) }
            return commands.count == 1 ? [reply] : reply.array ?? []
        }
    }

    /// Runs a script by its digest, or by its source if the server does not know it (any more).
    package func evaluate(
        _ script: RedisScript,
        keys: [any RedisArgument] = [],
        arguments: [any RedisArgument] = [],
        timeout: Duration? = nil,
        whenFull: FullServer.Policy? = nil
    ) async throws(RedisError) -> RedisValue {
        do throws(RedisError) {
            let command = RedisCommand(evaluate: script, keys: keys, arguments: arguments)
            let values = try await call(command.name, command.bytes, replies: 1, timeout: timeout, whenFull: whenFull, script: script)
            return try values.first.orThrow()
        } catch .server(let error) where error.code == RedisServerError.noScript {
            return try await send(
                RedisCommand(evaluateSource: script, keys: keys, arguments: arguments),
                timeout: timeout,
                whenFull: whenFull
            )
        }
    }

    /// Sends commands, and then again those that a full server has rejected, if the policy allows it.
    ///
    /// - Parameter script: The script that the commands run, if the connection may not have loaded it.
    private func call(
        _ name: String,
        _ bytes: [UInt8],
        replies count: Int,
        timeout: Duration?,
        whenFull: FullServer.Policy?,
        script: RedisScript? = nil
    ) async throws(RedisError) -> [RedisValue] {
        var replies = try await call(name, bytes, replies: count, timeout: timeout)
        let rejected = replies.indices.filter { index in
            if case .error = replies[index] { fullServer.noteRejection(replies[index].firstError) } else { false }
        }
        guard !rejected.isEmpty else { return replies }

        let commands = RESPReader.commands(in: bytes)
        let repeats = rejected.filter(commands.indices.contains).compactMap { index in
            fullServer.force([commands[index]], whenFull ?? options.whenFull, script: script).map { (index: index, command: $0) }
        }
        guard !repeats.isEmpty else { return replies }
        let repeated = try await call(name, Self.join(repeats.map(\.command)), replies: repeats.count, timeout: timeout)
        for (index, reply) in zip(repeats.map(\.index), repeated) where !FullServer.isUnsupported(reply) {
            replies[index] = reply
        }
        return replies
    }

    private func call(
        _ name: String,
        _ bytes: [UInt8],
        replies: Int,
        timeout: Duration?
    ) async throws(RedisError) -> [RedisValue] {
        let waiter = RedisWaiter(limit: timeout ?? options.timeout)
        let call = RedisCall(name: name, bytes: bytes, replies: replies, waiter: waiter, hasFallback: Self.hasFallback)
        return try await waiter.wait {
            switch inbox.put(call) {
            case nil: break
            case .closed: waiter.finish(.failure(.closed))
            case .full: waiter.finish(.failure(.tooManyCalls(limit: options.maxWaitingCalls)))
            }
        }
    }

    private func unexpected(_ reason: String) -> RedisError {
        .protocolError(endpoint: url.endpointDescription, reason: reason)
    }

    private static func join(_ commands: [RedisCommand]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(commands.reduce(0) { $0 + $1.bytes.count })
        for command in commands { bytes += command.bytes }
        return bytes
    }
}

extension RedisValue? {
    fileprivate func orThrow() throws(RedisError) -> RedisValue {
        switch self {
        case .error(let line): throw .server(RedisServerError(line: line))
        case let value: return value ?? .null
        }
    }
}
