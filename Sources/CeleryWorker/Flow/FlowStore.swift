import CeleryProtocol
import ChardAMQP
import ChardIO
import ChardRedis

/// Slots, waiting rooms and claims in Redis, under `chard-flow-`.
struct FlowStore: Sendable {
    let client: RedisClient
    private let prefix: String
    /// What was said while workers run.
    let live: LiveEntries

    /// A slot whose worker is silent for so long is free again.
    static let patience = Duration.seconds(10)
    /// How long a slot is kept for a message that is on its way to a worker.
    static let journey = Duration.seconds(60)
    /// Waiting rooms of one queue, each a queue of the broker; beyond that lines share them.
    static let mostRooms = 1000

    /// - Parameter place: Of the queues, for Redis may serve several brokers.
    fileprivate init(_ results: RedisResults, place: String) {
        client = results.client
        prefix = client.url.together("\(results.commands.globalPrefix)chard-flow-\(place)")
        live = LiveEntries(client: client, prefix: prefix)
    }

    private func slots(_ line: FlowLine) -> String { "\(prefix)slots:\(line.text)" }
    private func rooms(_ queue: String) -> String { "\(prefix)rooms:\(queue)" }
    private func free(_ queue: String) -> String { "\(prefix)free:\(queue)" }
    private func made(_ queue: String) -> String { "\(prefix)made:\(queue)" }
    private func came(_ queue: String) -> String { "\(prefix)came:\(queue)" }
    private var quiet: String { "\(prefix)quiet" }

    // MARK: Slots

    enum Taking: Sendable, Hashable {
        case taken
        case full
        /// Redis knows nothing of the queue.
        case unknown
        /// Redis has forgotten who runs; they are about to say so again.
        case notNow
    }

    /// - Parameter isNext: Whether the message was given the slot by whoever had it before.
    func take(
        _ token: String,
        _ line: FlowLine,
        of queue: String,
        limit: Int,
        isNext: Bool = false
    ) async throws -> Taking {
        let reply = try await client.evaluate(
            FlowScripts.take,
            keys: [slots(line), rooms(queue), made(queue), quiet],
            arguments: [line.text, token, limit, Self.patience.milliseconds, isNext ? 1 : 0]
        )
        switch reply.integer {
        case 1: return .taken
        case -1: return .unknown
        case -2: return .notNow
        default: return .full
        }
    }

    /// Keeps a slot that is in use, also where Redis has forgotten it.
    func keep(_ token: String, _ line: FlowLine) async throws {
        let arguments: [any RedisArgument] = [token, Self.patience.milliseconds]
        _ = try await client.evaluate(FlowScripts.keep, keys: [slots(line)], arguments: arguments)
    }

    /// Gives a slot back.
    ///
    /// - Parameter next: The token for the next in the line.
    /// - Returns: The room in which that one waits; nil when nobody does, or there is no slot.
    func free(_ token: String, _ line: FlowLine, of queue: String, limit: Int, next: String) async throws -> Int? {
        let reply = try await client.evaluate(
            FlowScripts.free,
            keys: [slots(line), rooms(queue)],
            arguments: [line.text, token, limit, Self.journey.milliseconds, next]
        )
        return reply.text.flatMap(Int.init)
    }

    /// Nobody takes the slot.
    func drop(_ token: String, _ line: FlowLine) async throws {
        _ = try await client.send(RedisCommand("ZREM", key: slots(line), token))
    }

    /// How many slots of a line are taken.
    func taken(_ line: FlowLine) async throws -> Int {
        try await client.send(RedisCommand("ZCARD", key: slots(line))).integer ?? 0
    }

    // MARK: Rooms

    func room(of line: FlowLine, in queue: String) async throws -> Int {
        let reply = try await client.evaluate(
            FlowScripts.room,
            keys: [rooms(queue), free(queue), made(queue), came(queue)],
            arguments: [line.text, Self.mostRooms]
        )
        guard let room = reply.text.flatMap(Int.init) else {
            throw RedisError.protocolError(endpoint: "\(client.url)", reason: "no number for a waiting room")
        }
        return room
    }

    func parked(in room: Int, _ line: FlowLine, of queue: String) async throws {
        _ = try await client.evaluate(
            FlowScripts.parked,
            keys: [rooms(queue), free(queue)],
            arguments: [line.text, room]
        )
    }

    /// Nobody was in a line's room.
    ///
    /// - Returns: Whether the room is closed now.
    func left(_ room: Int, _ line: FlowLine, of queue: String, token: String) async throws -> Bool {
        let reply = try await client.evaluate(
            FlowScripts.left,
            keys: [rooms(queue), free(queue), slots(line), came(queue)],
            arguments: [line.text, room, token]
        )
        return reply.integer == 1
    }

    /// How many rooms the queues have; nil for those of which Redis knows nothing.
    func madeRooms(of queues: [String]) async throws -> [Int?] {
        guard !queues.isEmpty else { return [] }
        let reply = try await client.send(RedisCommand("MGET", keys: queues.map(made)))
        return (reply.array ?? []).map { $0.text.flatMap(Int.init) }
    }

    /// Writes down how many rooms a queue has, and those in which something lies.
    ///
    /// - Parameter hasForgotten: Whether Redis has known it before: then others may hold slots of which it knows nothing.
    func open(_ queue: String, rooms count: Int, filled: [Int], hasForgotten: Bool) async throws {
        var commands: [RedisCommand] = []
        if hasForgotten { commands.append(RedisCommand("SET", key: quiet, "1", "PX", 4000)) }
        commands += filled.map { RedisCommand("HSETNX", key: rooms(queue), FlowLine.stray($0).text, $0) }
        commands.append(RedisCommand("SET", key: made(queue), count, "NX"))
        if let error = try await client.pipeline(commands).lazy.compactMap(\.firstError).first { throw error }
    }

    /// Some of the lines that wait at a queue, with their rooms.
    ///
    /// - Parameter cursor: Where to go on; 0 at first, and again after the last.
    func lines(of queue: String, from cursor: inout Int, count: Int = 200) async throws -> [(line: FlowLine, room: Int)]
    {
        let reply = try await client.send(RedisCommand("HSCAN", key: rooms(queue), cursor, "COUNT", count)).array ?? []
        cursor = reply.first?.text.flatMap(Int.init) ?? 0
        guard let pairs = reply.last else { return [] }
        return RedisBeatStore.pairs(pairs).compactMap { text, room in
            guard let line = FlowLine(text), let room = Int(room) else { return nil }
            return (line, room)
        }
    }

    // MARK: Equal tasks

    /// - Parameter key: Of all that is equal.
    /// - Returns: The id of the one that counts; its own when that is this one.
    func claim(_ key: String, for id: String, _ time: Duration) async throws -> String {
        let reply = try await client.evaluate(
            FlowScripts.claim,
            keys: ["\(prefix)claim:\(key)"],
            arguments: [id, max(1, time.milliseconds)]
        )
        return reply.text ?? id
    }

    func unclaim(_ key: String, of id: String) async throws {
        _ = try await client.evaluate(FlowScripts.unclaim, keys: ["\(prefix)claim:\(key)"], arguments: [id])
    }

    enum Burst: Sendable, Hashable {
        case run
        case wait(Duration)
        /// That one runs in its place.
        case after(String)
    }

    /// - Parameters:
    ///   - channel: What brought the task, over all workers.
    ///   - place: Its place among what that brought.
    func burst(
        _ key: String,
        _ id: String,
        _ rule: Debounce,
        isBack: Bool,
        from channel: String,
        place: UInt64
    ) async throws -> Burst {
        let reply = try await client.evaluate(
            FlowScripts.burst,
            keys: ["\(prefix)burst:\(key)"],
            arguments: [
                id, rule.wait.milliseconds, rule.atMost?.milliseconds ?? 0, isBack ? 1 : 0, channel, Int(place),
            ]
        )
        let words = reply.array ?? []
        switch words.first?.text {
        case "wait": return .wait(.milliseconds(words.last?.text.flatMap(Double.init) ?? 0))
        case "after": return .after(words.last?.text ?? "")
        default: return .run
        }
    }

    // MARK: Who gets another's result

    private func followers(_ id: String) -> String { "\(prefix)same:\(id)" }

    /// A task is not run; its sender gets the result of `id`.
    func follow(_ id: String, _ follower: String) async throws {
        let replies = try await client.pipeline([
            RedisCommand("RPUSH", key: followers(id), follower),
            RedisCommand("PEXPIRE", key: followers(id), Duration.seconds(7 * 86_400).milliseconds),
        ])
        if let error = replies.lazy.compactMap(\.firstError).first { throw error }
    }

    func followers(of id: String) async throws -> [String] {
        let reply = try await client.send(RedisCommand("LRANGE", key: followers(id), 0, 999))
        return (reply.array ?? []).compactMap(\.text)
    }

    /// - Returns: Whether there are more.
    func answered(_ followers: [String], of id: String) async throws -> Bool {
        let key = self.followers(id)
        return try await client.evaluate(FlowScripts.answered, keys: [key], arguments: followers).integer ?? 0 > 0
    }
}

extension Celery {
    /// Nil without Redis.
    var flowStore: FlowStore? { results.map { FlowStore($0, place: place) } }

    /// Tells the keys of one virtual host from those of another; nothing for the usual one.
    var place: String {
        let host = configuration.broker.urls.first?.virtualHost ?? "/"
        return host == "/" ? "" : "\(host):"
    }
}

extension Duration {
    var milliseconds: Int { Int(nanoseconds / 1_000_000) }
}
