import CeleryProtocol
import ChardCrypto
import ChardIO
import ChardRedis
import Synchronization

/// Celery's Redis result backend, for everything that is not on a worker's hot path.
package final class RedisResults: ResultReader {
    package let commands: RedisResultCommands
    let chords: ChordCommands
    /// Its writes pass on a full server, because most are Chard's own small state. Pass `whenFull` for an app's data.
    package let client: RedisClient
    package let echoes: ResultEchoes
    /// False for Chard's store in the broker, where workers store no states of tasks.
    package let holdsResults: Bool
    /// Whether the broker's ACL has turned out to deny the store. See `Celery.checkStore`.
    let denied = Atomic<Bool>(false)
    private let subscriber = Mutex<RedisSubscriber?>(nil)
    private let url: RedisURL

    init(
        _ settings: ResultBackendSettings,
        url: RedisURL,
        keys: KeyRing? = nil,
        holdsResults: Bool = true,
        onDenial: RedisDenialHandler? = nil
    ) {
        self.url = url
        self.holdsResults = holdsResults
        commands = RedisResultCommands(
            keyPrefix: settings.keyPrefix,
            expires: settings.expires,
            isCluster: url.isCluster,
            environmentPrefix: settings.environmentPrefix,
            keys: keys
        )
        chords = ChordCommands(
            keyPrefix: commands.prefix,
            expires: commands.expiry,
            isOrdered: settings.chordOrdered,
            isCluster: url.isCluster
        )
        var options = RedisClientOptions(timeout: settings.timeout, onDenial: onDenial, whenFull: .force)
        options.baselineKey = commands.prefix + "chard-full"
        options.connectsOnFirstCall = !holdsResults
        options.connection.clientName = "chard"
        options.connection.awaitsReplica = url.hasSuccessors
        options.connection.scripts =
            [RedisResultCommands.storeScript, RedisResultCommands.startScript, ResultEchoes.script]
            + ChordCommands.scripts
            + LeaseScripts.all + CheckpointScripts.all + OnceScripts.all
            + FlowScripts.all + DuplicateScripts.all + ThrottleScripts.all
        client = RedisClient(url: url, options: options)
        echoes = ResultEchoes(client: client, commands: commands)
    }

    /// Whether the process must work as it would without this Redis.
    package var isDenied: Bool { denied.load(ordering: .relaxed) }

    /// Stores a state unless it is late; returns when it is stored.
    package func store(_ document: ResultDocument) async throws {
        var stamp = DateStamp()
        let bytes = commands.protect(document.bytes(now: WallClock.microseconds, stamp: &stamp))
        _ = try await client.evaluateState(
            RedisResultCommands.storeScript,
            keys: [commands.key(of: document.taskID)],
            arguments: commands.arguments(bytes, runBegan: document.runBegan),
            whenFull: .useReserve
        )
        // Tasks that end without a run, such as a chord's body that can't be sent, need not know what they follow.
        if document.status.isReady { echoes.add([document.taskID]) }
    }

    /// Counts a start of a message that was delivered before; see `RedisResultCommands.startScript`.
    package func countStart(_ start: String, of message: MessageIdentity) async throws -> StartCount {
        let names = [
            commands.startsName(of: message), commands.retriedName(of: message), commands.format3StartsName(of: message),
        ]
        let prefixes = try await commands.namespace.prefixes(of: names, on: client)
        let keys: [String] = [commands.key(of: message.taskID)] + zip(prefixes, names).map { $0.0 + $0.1 }
        let reply = try await client.evaluateState(
            RedisResultCommands.startScript,
            keys: keys,
            arguments: ["86400", start, commands.namespace.mark]
        )
        let outcome = reply.array?.last?.integer.flatMap(StartCount.Outcome.init)
        return StartCount(number: reply.array?.first?.integer ?? 1, outcome: outcome)
    }

    package func startsKey(of message: MessageIdentity) async throws(RedisError) -> String {
        try await commands.namespace.key(commands.startsName(of: message), on: client)
    }

    /// Its value is the app's mark.
    package func retriedKey(of message: MessageIdentity) async throws(RedisError) -> String {
        try await commands.namespace.key(commands.retriedName(of: message), on: client)
    }

    package func forgetStarts(of message: MessageIdentity) async throws {
        let key = try await startsKey(of: message)
        _ = try await client.send(RedisCommand("DEL", key: key))
    }

    package func markRetried(_ message: MessageIdentity) async throws {
        let key = try await retriedKey(of: message)
        _ = try await client.send(RedisCommand("SETEX", key: key, "3600", commands.namespace.mark))
    }

    package func wasRetried(_ message: MessageIdentity) async throws -> Bool {
        let key = try await retriedKey(of: message)
        return try await client.send(RedisCommand("EXISTS", key: key)).integer == 1
    }

    package func meta(of id: String) async throws -> ResultMeta? { try await meta(of: id, maxBytes: .max) }

    private func meta(of id: String, maxBytes: Int) async throws -> ResultMeta? {
        let stored = try await client.send(RedisCommand("GET", key: commands.key(of: id)))
        return try stored.bytes.map { try Self.meta($0, maxBytes) }
    }

    private static func meta(_ bytes: [UInt8], _ maxBytes: Int) throws -> ResultMeta {
        try ResultMeta(json: StoredPayload.text(bytes, maxBytes: min(maxBytes, DecodingLimits().maxBodyBytes)))
    }

    /// Bytes that are stored under the task's id; 0 for nothing.
    /// For people who wait for a page.
    func size(of id: String) async throws -> Int {
        try await client.send(RedisCommand("STRLEN", key: commands.key(of: id)), timeout: .seconds(3)).integer ?? 0
    }

    package func ended(_ id: String, timeout: Duration) async throws -> ResultMeta {
        try await ended(id, timeout: timeout, maxBytes: .max)
    }

    /// - Throws: `ResultTooLarge` rather than read what is larger.
    func ended(_ id: String, timeout: Duration, maxBytes: Int) async throws -> ResultMeta {
        for try await meta in states(of: id, timeout: timeout, maxBytes: maxBytes) where meta.status.isReady {
            return meta
        }
        throw CeleryError.timedOut("waiting for task \(id)")
    }

    package func states(of id: String, timeout: Duration) -> AsyncThrowingStream<ResultMeta, any Error> {
        states(of: id, timeout: timeout, maxBytes: .max)
    }

    private func states(
        of id: String,
        timeout: Duration,
        maxBytes: Int
    ) -> AsyncThrowingStream<ResultMeta, any Error> {
        let (stream, continuation) = AsyncThrowingStream<ResultMeta, any Error>.makeStream()
        let following = Task {
            do {
                try await withTimeout(timeout, "waiting for task \(id)") {
                    try await self.follow(id, maxBytes, continuation)
                }
                continuation.finish()
            } catch {
                continuation.finish(throwing: error)
            }
        }
        continuation.onTermination = { _ in following.cancel() }
        return stream
    }

    /// Subscribes before it reads, so that no state falls between the two.
    private func follow(
        _ id: String,
        _ maxBytes: Int,
        _ continuation: AsyncThrowingStream<ResultMeta, any Error>.Continuation
    ) async throws {
        let subscription = try await listener().subscribe(commands.key(of: id))
        defer { subscription.cancel() }
        // The nodes of a cluster drop what is published while they have no link to each other, and nobody says so.
        let doubt = url.isCluster ? Task { await subscription.suspectGaps(every: .seconds(5)) } : nil
        defer { doubt?.cancel() }
        var last = try await stored(id, maxBytes)
        if let last {
            continuation.yield(last)
            if last.status.isReady { return }
        }
        for await event in subscription.events {
            let news: ResultMeta?
            switch event {
            case .message(let bytes):
                guard bytes.count <= maxBytes else { throw ResultTooLarge(bytes: bytes.count) }
                news = try Self.meta(bytes, maxBytes)
            case .matched: continue
            case .gap:
                do {
                    news = try await stored(id, maxBytes)
                } catch is RedisError where url.isCluster {
                    // A node is away; the next look finds its successor.
                    continue
                }
                if news == last { continue }
            }
            guard let meta = news else { continue }
            continuation.yield(meta)
            if meta.status.isReady { return }
            last = meta
        }
    }

    private func stored(_ id: String, _ maxBytes: Int) async throws -> ResultMeta? {
        if maxBytes < .max {
            let size = try await size(of: id)
            guard size <= maxBytes else { throw ResultTooLarge(bytes: size) }
        }
        return try await meta(of: id, maxBytes: maxBytes)
    }

    package func listener() -> RedisSubscriber {
        subscriber.withLock { subscriber in
            if let subscriber { return subscriber }
            let new = RedisSubscriber(url: url)
            subscriber = new
            return new
        }
    }

    func close() {
        client.close()
        subscriber.withLock { $0?.close() }
    }
}

/// A result has more bytes than its reader takes.
package struct ResultTooLarge: Error, Sendable {
    package let bytes: Int
}

/// Runs `body` and throws `CeleryError.timedOut` when it takes longer.
package func withTimeout<Value: Sendable>(
    _ timeout: Duration,
    _ what: String,
    clock: any EngineClock = SystemClock(),
    _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value?.self) { group in
        group.addTask { try await body() }
        group.addTask {
            try await clock.sleep(for: timeout)
            return nil
        }
        defer { group.cancelAll() }
        guard let first = try await group.next(), let value = first else { throw CeleryError.timedOut(what) }
        return value
    }
}
