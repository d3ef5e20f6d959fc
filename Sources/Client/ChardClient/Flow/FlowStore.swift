import CeleryProtocol
import ChardIO
import ChardRedis

/// Slots, holding queues and claims in Redis, under `chard-flow-`.
struct FlowStore: HoldStore {
    /// The replies of the script that takes a slot, unless other messages go first.
    private enum SlotReply: Int {
        case taken = 1
        case full = 0
        case unknownQueue = -1
        case dataLost = -2
    }

    /// How long no slot is granted after Redis has lost its data, while running tasks register theirs again.
    private static let recoveryTime = Duration.seconds(4)

    let client: RedisClient
    let prefix: String
    /// Pauses and runtime rules.
    private let live: LiveEntries

    /// - Parameter hostPrefix: Identifies the virtual host, because several may share a Redis.
    fileprivate init(_ results: RedisResults, hostPrefix: String) {
        client = results.client
        prefix = client.url.together("\(results.commands.globalPrefix)chard-flow-\(hostPrefix)")
        live = LiveEntries(client: client, prefix: prefix)
    }

    private func slotsKey(_ line: FlowLine) -> String { "\(prefix)slots:\(line.text)" }
    private func linesKey(_ queue: String) -> String { "\(prefix)rooms:\(queue)" }
    private func freeQueuesKey(_ queue: String) -> String { "\(prefix)free:\(queue)" }
    private func queueCountKey(_ queue: String) -> String { "\(prefix)made:\(queue)" }
    private func arrivalsKey(_ queue: String) -> String { "\(prefix)came:\(queue)" }
    private var queuesKey: String { "\(prefix)parking" }
    private var recoveryKey: String { "\(prefix)quiet" }
    private func waiterKey(_ line: FlowLine) -> String { "\(prefix)waiter:\(line.text)" }

    /// The keys that `holding_queue_keys.lua` describes.
    private func lineKeys(_ queue: String) -> [any RedisArgument] {
        [linesKey(queue), freeQueuesKey(queue), arrivalsKey(queue), "\(prefix)sharers:\(queue)"]
    }

    func entries() async throws -> [String: String] { try await live.texts() }

    func setEntry(_ text: String?, named name: String) async throws {
        try await live.set(text, of: name, change: TaskID.make())
    }

    // MARK: Slots

    func take(_ request: SlotRequest) async throws -> SlotAcquisition {
        let line = request.line
        let queue = request.queue
        let reply = try await client.evaluate(
            FlowScripts.takeSlot,
            keys: [slotsKey(line), linesKey(queue), queueCountKey(queue), recoveryKey, waiterKey(line)],
            arguments: [
                line.text, request.token, request.limit, HoldLimits.lease.milliseconds, request.contender ?? queue,
                request.isFirst ? 1 : 0,
            ]
        )
        if let holdingQueue = reply.array?.first?.text.flatMap(Int.init) { return .behind(holdingQueue) }
        switch reply.integer.flatMap(SlotReply.init) ?? .full {
        case .taken: return .taken
        case .full: return .full
        case .unknownQueue: return .unknown
        case .dataLost: return .recovering
        }
    }

    /// Renews a slot, even if Redis has lost it.
    func keep(_ token: String, _ line: FlowLine) async throws {
        let arguments: [any RedisArgument] = [token, HoldLimits.lease.milliseconds]
        _ = try await client.evaluate(FlowScripts.renewSlot, keys: [slotsKey(line)], arguments: arguments)
    }

    func free(_ token: String, _ line: FlowLine, of queue: String) async throws -> Int? {
        let replies = try await client.pipeline([
            RedisCommand("ZREM", key: slotsKey(line), token), RedisCommand("HGET", key: linesKey(queue), line.text),
        ])
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        return replies.last?.text.flatMap(Int.init)
    }

    /// How many slots of a line are taken.
    func taken(_ line: FlowLine) async throws -> Int {
        try await client.send(RedisCommand("ZCARD", key: slotsKey(line))).integer ?? 0
    }

    // MARK: Holding queues

    func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int {
        guard let holdingQueue = try await assign(line, in: queue, maxLines: nil) else {
            throw RedisError.protocolError(endpoint: "\(client.url)", reason: "the reply has no holding queue number")
        }
        return holdingQueue
    }

    func holdingQueueIfFree(of line: FlowLine, in queue: String, usesReserve: Bool) async throws -> Int? {
        let maxLines = usesReserve ? HoldLimits.holdingQueuesWithReserve : HoldLimits.holdingQueuesOfLimits
        return try await assign(line, in: queue, maxLines: maxLines)
    }

    private func assign(_ line: FlowLine, in queue: String, maxLines: Int?) async throws -> Int? {
        let reply = try await client.evaluate(
            FlowScripts.assignHoldingQueue,
            keys: lineKeys(queue) + [queueCountKey(queue), queuesKey],
            arguments: [line.text, HoldLimits.holdingQueues, queue, line.isPerKey ? 1 : 0, maxLines ?? 0]
        )
        return reply.text.flatMap(Int.init)
    }

    func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws {
        let arguments: [any RedisArgument] = [
            line.text, holdingQueue, isHeld ? HoldLimits.openWhileHeld.milliseconds : 0,
        ]
        _ = try await client.evaluate(FlowScripts.recordParkedMessage, keys: lineKeys(queue), arguments: arguments)
    }

    func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool {
        let arguments: [any RedisArgument] = [line.text, holdingQueue]
        let reply = try await client.evaluate(FlowScripts.closeLine, keys: lineKeys(queue), arguments: arguments)
        return reply.integer == 1
    }

    func closedHoldingQueues(of queue: String) async throws -> [Int]? {
        let reply = try await client.evaluate(
            FlowScripts.listFreeHoldingQueues,
            keys: [freeQueuesKey(queue), "\(prefix)checked:\(queue)"]
        )
        return reply.array?.compactMap { $0.text.flatMap(Int.init) }
    }

    func queuesWithParkedTasks() async throws -> [String] {
        (try await client.send(RedisCommand("ZRANGE", key: queuesKey, 0, -1)).array ?? []).compactMap(\.text)
    }

    /// The number of holding queues of each queue; nil if it is not registered.
    func holdingQueueCounts(of queues: [String]) async throws -> [Int?] {
        guard !queues.isEmpty else { return [] }
        let reply = try await client.send(RedisCommand("MGET", keys: queues.map(queueCountKey)))
        return (reply.array ?? []).map { $0.text.flatMap(Int.init) }
    }

    /// Records how many holding queues a queue has, and which have messages.
    ///
    /// - Parameter hasLostData: Whether Redis has lost its data, so that slots may be in use without a record.
    func open(_ queue: String, holdingQueues count: Int, filled: [Int], hasLostData: Bool) async throws {
        var commands: [RedisCommand] = []
        if hasLostData {
            commands.append(RedisCommand("SET", key: recoveryKey, "1", "PX", Self.recoveryTime.milliseconds))
        }
        commands += filled.map { RedisCommand("HSETNX", key: linesKey(queue), FlowLine.stray($0).text, $0) }
        commands.append(RedisCommand("SET", key: queueCountKey(queue), count, "NX"))
        if let error = try await client.pipeline(commands).lazy.compactMap(\.firstError).first { throw error }
    }

    /// One page of a queue's lines, with their holding queues.
    ///
    /// - Parameter cursor: 0 at the start, and again after the last page.
    func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)] {
        let scan = RedisCommand("HSCAN", key: linesKey(queue), cursor, "COUNT", count)
        let reply = try await client.send(scan).array ?? []
        cursor = reply.first?.text.flatMap(Int.init) ?? 0
        guard let pairs = reply.last else { return [] }
        return pairs.pairs.compactMap { text, holdingQueue in
            guard let line = FlowLine(text), let holdingQueue = Int(holdingQueue) else { return nil }
            return (line, holdingQueue)
        }
    }

    // MARK: Locks

    func lock(_ name: String, for owner: String, _ time: Duration) async throws -> Bool {
        let arguments: [any RedisArgument] = [owner, max(1, time.milliseconds)]
        let holder = try await client.evaluate(FlowScripts.takeLock, keys: [lockKey(name)], arguments: arguments)
        return holder.text == owner
    }

    func unlock(_ name: String, of owner: String) async throws {
        _ = try await client.evaluate(.releaseLock, keys: [lockKey(name)], arguments: [owner])
    }

    private func lockKey(_ name: String) -> String { "\(prefix)claim:\(name)" }
}

extension Celery {
    /// Nil without Redis.
    var flowStore: FlowStore? { store.map { FlowStore($0, hostPrefix: place) } }

    /// Separates the keys of virtual hosts. Empty for the default one.
    package var place: String {
        let host = configuration.broker.urls.first?.virtualHost ?? "/"
        return host == "/" ? "" : "\(host):"
    }
}

extension Duration {
    package var milliseconds: Int { Int(nanoseconds / 1_000_000) }
}
