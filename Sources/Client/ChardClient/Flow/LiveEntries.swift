import ChardCrypto
import ChardRedis
import Synchronization

/// A cached Redis hash of runtime settings. It is reloaded after a change, and restored if Redis loses it.
package final class LiveEntries: Sendable {
    private struct Snapshot {
        /// Differs after each change; nil if nothing was ever set.
        var change: String?
        var texts: [String: String] = [:]
    }

    private let client: RedisClient
    private let entriesKey: String
    private let changeKey: String
    private let snapshot = Mutex(Snapshot())

    /// - Parameter prefix: The prefix of its keys.
    package init(client: RedisClient, prefix: String) {
        self.client = client
        entriesKey = prefix + "entries"
        changeKey = prefix + "entries-change"
    }

    /// All entries by name, as `LiveEntry` writes them.
    package func texts() async throws -> [String: String] {
        let change = try await client.send(RedisCommand("GET", key: changeKey)).text
        let snapshot = self.snapshot.withLock { $0 }
        // `chard encryption reencrypt` replaces ciphertexts without a new change mark, and their old key may be retired.
        let hasCiphertext = snapshot.texts.values.contains { Ciphertext.matches($0.utf8) }
        if change == snapshot.change, !hasCiphertext { return snapshot.texts }
        guard let change else {
            try await restore(snapshot)
            return snapshot.texts
        }
        let texts = try await client.send(RedisCommand("HGETALL", key: entriesKey)).pairs
        return self.snapshot.withLock { snapshot in
            snapshot = Snapshot(change: change, texts: Dictionary(texts) { $1 })
            return snapshot.texts
        }
    }

    /// Reads only this entry, unless Redis has lost them all.
    package func text(of name: String) async throws -> String? {
        guard try await client.send(RedisCommand("GET", key: changeKey)).text != nil else {
            return try await texts()[name]
        }
        return try await client.send(RedisCommand("HGET", key: entriesKey, name)).text
    }

    private func restore(_ snapshot: Snapshot) async throws {
        let commands = snapshot.texts.map { RedisCommand("HSETNX", key: entriesKey, $0.key, $0.value) }
        try await send(commands + [RedisCommand("SET", key: changeKey, snapshot.change ?? "")])
    }

    /// - Parameters:
    ///   - text: Nil deletes the entry.
    ///   - change: A unique ID of this change.
    package func set(_ text: String?, of name: String, change: String) async throws {
        let command =
            text.map { RedisCommand("HSET", key: entriesKey, name, $0) } ?? RedisCommand("HDEL", key: entriesKey, name)
        try await send([command, RedisCommand("SET", key: changeKey, change)])
    }

    /// In a transaction, because a reader that saw the change mark first would keep the old entries.
    private func send(_ commands: [RedisCommand]) async throws {
        if let error = try await client.transaction(commands).lazy.compactMap(\.firstError).first { throw error }
    }
}
