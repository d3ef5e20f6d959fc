import ChardIO
import ChardRedis
import Foundation
import Synchronization

/// The state of the layout, and the holds, in Redis under one prefix. Time is Redis's own, so that clocks of
/// workers may differ.
package final class RedisVectorCoordination: VectorCoordination {
    private let client: RedisClient
    private let prefix: String
    private let namespace: RedisNamespace
    /// What precedes every key, once it is known.
    private let start = Mutex<String?>(nil)

    /// `prefix` follows the namespace's prefix in every key.
    package init(client: RedisClient, prefix: String, namespace: RedisNamespace = RedisNamespace()) {
        self.client = client
        self.namespace = namespace
        self.prefix = prefix
    }

    private static let stateScript = LuaLibrary.standard.script(PackageResources.layout_state_lua)

    package func state(adopting layout: VectorLayout) async throws -> VectorLayoutState {
        let reply = try await run(Self.stateScript, ["layout"], [try Self.text(layout), namespace.mark]).array ?? []
        guard reply.count == 3, let inForce = reply[0].bytes, let pending = reply[1].bytes,
            let wait = reply[2].integer
        else { throw unreadable("the reply has an unexpected format") }
        return VectorLayoutState(
            inForce: try decoded(inForce),
            pending: pending.isEmpty ? nil : try decoded(pending),
            startsIn: .milliseconds(wait)
        )
    }

    private static let announceScript = LuaLibrary.standard.script(PackageResources.layout_announce_lua)

    package func announce(
        _ pending: VectorLayout,
        after inForce: VectorLayout,
        delay: Duration
    ) async throws -> Bool {
        let arguments: [any RedisArgument] = [try Self.text(inForce), try Self.text(pending), delay.milliseconds]
        return try await run(Self.announceScript, ["layout"], arguments).integer == 1
    }

    private static let finishScript = LuaLibrary.standard.script(PackageResources.layout_finish_lua)

    package func finish(_ pending: VectorLayout) async throws -> Bool {
        try await run(Self.finishScript, ["layout"], [try Self.text(pending)]).integer == 1
    }

    private static let beginWriteScript = LuaLibrary.standard.script(PackageResources.collection_begin_write_lua)

    package func beginWrite(_ collection: String, token: String, lease: Duration) async throws -> Bool {
        try await run(Self.beginWriteScript, keys(collection), [token, lease.milliseconds]).integer == 1
    }

    package func endWrite(_ collection: String, token: String) async {
        guard let key = try? await key(keys(collection)[1]) else { return }
        _ = try? await client.send(RedisCommand("ZREM", key: key, token))
    }

    private static let beginMoveScript = LuaLibrary.standard.script(PackageResources.collection_begin_move_lua)

    package func beginMove(_ collection: String, token: String, lease: Duration) async throws -> Int? {
        let reply = try await run(Self.beginMoveScript, keys(collection), [token, lease.milliseconds])
        guard let busy = reply.integer else { throw unreadable("the reply has an unexpected format") }
        return busy < 0 ? nil : busy
    }

    package func holdsMove(_ collection: String, token: String) async throws -> Bool {
        do {
            let key = try await key(keys(collection)[0])
            return try await client.send(RedisCommand("GET", key: key)).text == token
        } catch {
            throw unreadable("\(error)")
        }
    }

    package func endMove(_ collection: String, token: String) async {
        await release(keys(collection)[0], token)
    }

    private static let holdScript = LuaLibrary.standard.script(PackageResources.rebalance_hold_lua)

    package func holdRebalance(token: String, lease: Duration) async throws -> Bool {
        try await run(Self.holdScript, ["rebalance"], [token, lease.milliseconds]).integer == 1
    }

    package func releaseRebalance(token: String) async {
        await release("rebalance", token)
    }
}

extension RedisVectorCoordination {
    /// An attempt that fails leaves the lease to run out.
    private func release(_ name: String, _ token: String) async {
        _ = try? await run(.releaseLock, [name], [token])
    }

    /// The holds are kept beside the layout, which may be under its former key.
    private func key(_ name: String) async throws(RedisError) -> String {
        if let known = start.withLock({ $0 }) { return known + name }
        let found = try await namespace.prefixes(of: [prefix + "layout"], on: client)[0] + prefix
        start.withLock { $0 = found }
        return found + name
    }

    /// The mover's hold, and the writers with the time at which each lapses. In braces what a cluster hashes, so that
    /// both are on one node.
    private func keys(_ collection: String) -> [String] {
        ["{\(collection)}:mover", "{\(collection)}:writers"]
    }

    private func run(
        _ script: RedisScript,
        _ names: [String],
        _ arguments: [any RedisArgument]
    ) async throws -> RedisValue {
        do throws(RedisError) {
            var keys: [String] = []
            for name in names { keys.append(try await key(name)) }
            return try await client.evaluate(script, keys: keys, arguments: arguments)
        } catch .cancelled {
            throw CancellationError()
        } catch {
            throw unreadable("\(error)")
        }
    }

    private static func text(_ layout: VectorLayout) throws -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        return String(decoding: try encoder.encode(layout), as: UTF8.self)
    }

    private func decoded(_ bytes: [UInt8]) throws -> VectorLayout {
        do {
            return try JSONDecoder().decode(VectorLayout.self, from: Data(bytes))
        } catch {
            throw unreadable("\(start.withLock { $0 } ?? prefix)layout does not contain a valid layout")
        }
    }

    private func unreadable(_ reason: String) -> VectorError {
        VectorError(.stateUnreachable, "cannot read the vector store layout: \(reason)")
    }
}

extension Duration {
    var milliseconds: Int { Int(nanoseconds / 1_000_000) }
}
