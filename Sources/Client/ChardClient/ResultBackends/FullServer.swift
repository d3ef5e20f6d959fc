import ChardRedis

/// Stores results in a Redis that has reached `maxmemory` and is also the broker.
///
/// Only finished tasks free its memory, and they finish only when their results are stored. So results may exceed the
/// memory that was in use when the server became full by a tenth. `_patches/full_server.py` does the same.
package struct FullServer: Sendable {
    /// Holds that number of bytes.
    let key: String

    private static let prelude = LuaLibrary.client.script(PackageResources.full_server_lua).source

    package static func isCause(of error: RedisServerError?) -> Bool { error.map { "\($0)".contains("OOM ") } ?? false }

    /// Runs a script that the full server has rejected.
    func evaluate(
        _ script: RedisScript,
        keys: [String],
        arguments: [any RedisArgument],
        on client: RedisClient
    ) async throws -> RedisValue {
        let script = RedisScript(Self.prelude + script.source)
        return try await client.evaluateState(script, keys: keys + [key], arguments: arguments)
    }

    /// The same for a batch from ``RedisResultCommands/guarded(_:)``.
    package func forcing(_ commands: [UInt8]) -> [UInt8] {
        var forced: [UInt8] = []
        for command in RESPReader.commands(in: commands) {
            guard command[0].elementsEqual("EVALSHA".utf8) else { return commands }
            let source = Self.prelude + RedisResultCommands.storeScript.source
            RESPWriter.begin(command.count + 1, into: &forced)
            for text in ["EVAL", source, "2"] { RESPWriter.append(text, into: &forced) }
            RESPWriter.append(command[3], into: &forced)
            RESPWriter.append(key, into: &forced)
            for argument in command.dropFirst(4) { RESPWriter.append(argument, into: &forced) }
        }
        return forced
    }
}

extension RedisResults {
    /// Runs a script without which a task cannot finish. See ``FullServer``.
    func evaluateToFinish(
        _ script: RedisScript,
        keys: [String],
        arguments: [any RedisArgument]
    ) async throws -> RedisValue {
        do {
            return try await client.evaluateState(script, keys: keys, arguments: arguments)
        } catch let error as RedisError {
            guard let fullServer, FullServer.isCause(of: error.serverError),
                let reply = try? await fullServer.evaluate(script, keys: keys, arguments: arguments, on: client)
            else { throw error }
            return reply
        }
    }
}
