import CeleryWorker
import ChardCrypto
import ChardIO
import ChardPython
import ChardRedis
import Synchronization

/// The states of one environment's tasks. They come from Redis, or from the app if only it can read them.
final class TaskStates: Sendable {
    /// A database reads one task at a time, so each call to the app gets only this many, and the whole timeout.
    private static let tasksPerAppCall = 25
    /// How many states are buffered for a caller that wants every state.
    private static let bufferedStates = 4
    private static let gapCheckInterval = Duration.seconds(5)

    /// The intervals at which the app is polled for a state.
    private enum Polling {
        static let firstInterval = Duration.milliseconds(20)
        static let growth = 1.25
        static let maxInterval = Duration.milliseconds(500)
        /// The least interval for each waiting request, which bounds the total rate of calls to the app.
        static let intervalPerRequest = Duration.milliseconds(2)
    }

    private let results: RedisResults
    private let app: AppProcess?
    /// Whether the app stores its results in the gateway's Redis, in a format that the gateway can read.
    private let sharesBackend: Bool
    private let subscriber: RedisSubscriber
    private let context: GatewayContext
    /// The number of requests that are polling the app for a state.
    private let pollers = Atomic(0)
    private var timeout: Duration { context.settings.timeout }

    init(_ results: RedisResults, app: AppProcess?, context: GatewayContext) {
        self.results = results
        self.app = app
        self.context = context
        sharesBackend = context.celery.configuration.python?.sharesBackend == true
        subscriber = RedisSubscriber(url: results.client.url)
    }

    func close() { subscriber.close() }

    /// Whether the app reads the states of all tasks.
    var appReadsAllStates: Bool { app?.description.map(hasOtherBackend) ?? false }

    /// Whether the app reads the states of some tasks.
    var needsApp: Bool {
        guard let description = app?.description else { return false }
        return hasOtherBackend(description) || !description.ownBackends.isEmpty
    }

    /// The app, if it reads this task's state.
    func reader(of task: String) -> AppProcess? {
        guard let description = app?.description else { return nil }
        return hasOtherBackend(description) || description.ownBackends.contains(task) ? app : nil
    }

    /// Whether the app's result backend is one that the gateway cannot read itself.
    private func hasOtherBackend(_ app: AppDescription) -> Bool { app.results == .backend && !sharesBackend }

    /// The stored state of each task, or nil if it has none.
    ///
    /// The app's backend is read first, and then Redis, where command tasks and Swift tasks store their states in any
    /// case.
    func current(_ tasks: [TaskRecord]) async throws -> [ResultMeta?] {
        var states = try await readFromApp(tasks)
        let indices = states.indices.filter { states[$0] == nil }
        guard !indices.isEmpty else { return states }

        let commands = indices.map { RedisCommand("GET", key: results.commands.key(of: tasks[$0].id)) }
        let replies = try await results.client.pipeline(commands, timeout: timeout)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        for (index, reply) in zip(indices, replies) {
            states[index] = try reply.bytes.map { try Self.decryptedMeta($0, of: tasks[index].id) }
        }
        return states
    }

    /// The states that the app reads, with nil for the other tasks.
    private func readFromApp(_ tasks: [TaskRecord]) async throws -> [ResultMeta?] {
        var states = [ResultMeta?](repeating: nil, count: tasks.count)
        guard let app else { return states }
        let indices = tasks.indices.filter { reader(of: tasks[$0].task) != nil }
        for start in stride(from: 0, to: indices.count, by: Self.tasksPerAppCall) {
            let part = indices[start...].prefix(Self.tasksPerAppCall)
            let namesAndIDs = part.map { CeleryValue.array([.string(tasks[$0].task), .string(tasks[$0].id)]) }
            let reply = try await app.ask("states", ["tasks": .array(namesAndIDs)])
            for (index, text) in zip(part, reply.arrayValue ?? []) {
                states[index] = text.stringValue.map { Self.meta(Array($0.utf8), of: tasks[index].id) }
            }
        }
        return states
    }

    /// Passes on the current state and later ones, up to a final one. A slow caller skips to the latest.
    ///
    /// - Parameter everyState: False if only the final state matters.
    func follow(_ record: TaskRecord, everyState: Bool, _ receive: (TaskView) async throws -> Void) async throws {
        guard reader(of: record.task) == nil else { return try await poll(record, receive) }

        let key = results.commands.key(of: record.id)
        let bufferSize = everyState ? Self.bufferedStates : 1
        let subscription = try await subscriber.subscribe(key, buffering: bufferSize, timeout: timeout)
        defer { subscription.cancel() }
        // The nodes of a cluster silently drop what is published while they cannot reach each other.
        var gapCheck: Task<Void, Never>?
        if results.client.url.isCluster {
            gapCheck = Task { await subscription.suspectGaps(every: Self.gapCheckInterval) }
        }
        defer { gapCheck?.cancel() }

        var events = subscription.events.makeAsyncIterator()
        var view = try await read(record, at: key)
        try await receive(view)

        // The final state replaces the last progress report in Redis, so that report may exist only as a message.
        var lastReport: TaskView?
        while !view.hasEnded {
            guard let event = await events.next() else { throw CancellationError() }
            var published: TaskView?
            if case .message(let bytes) = event { published = try Self.view(of: record, stored: bytes) }

            if let published, published.hasEnded || !everyState {
                if let lastReport { try await receive(lastReport) }
                view = published
            } else {
                // A message may be older than the state that was read before it.
                let stored = try await read(record, at: key)
                if stored.hasEnded, let published {
                    // The final state's own message is still to come, possibly after further reports.
                    lastReport = published
                    continue
                }
                lastReport = nil
                view = stored
            }
            try await receive(view)
        }
    }

    /// Follows a task through the app, because most backends send no notifications. The interval grows with the wait
    /// and with the number of waiting requests.
    private func poll(_ record: TaskRecord, _ receive: (TaskView) async throws -> Void) async throws {
        pollers.add(1, ordering: .relaxed)
        defer { pollers.subtract(1, ordering: .relaxed) }
        var interval = Polling.firstInterval
        while true {
            let view = TaskView(record: record, meta: try await current([record])[0])
            try await receive(view)
            if view.hasEnded { return }

            let minInterval = Polling.intervalPerRequest * pollers.load(ordering: .relaxed)
            try await context.clock.sleep(for: max(interval, minInterval))
            interval = min(interval * Polling.growth, Polling.maxInterval)
        }
    }

    private func read(_ record: TaskRecord, at key: String) async throws -> TaskView {
        let reply = try await results.client.send(RedisCommand("GET", key: key), timeout: timeout)
        return try Self.view(of: record, stored: reply.bytes)
    }

    /// This is not inlined, which keeps the large `ResultMeta` out of the frame of a waiting request.
    @inline(never)
    private static func view(of record: TaskRecord, stored bytes: [UInt8]?) throws -> TaskView {
        TaskView(record: record, meta: try bytes.map { try decryptedMeta($0, of: record.id) })
    }

    /// Decodes a stored state like `meta(_:of:)`, except that a missing key does not make it UNREADABLE.
    ///
    /// - Throws: A `Problem` if the encryption key is missing, because the result can be read once the key is
    ///   configured.
    private static func decryptedMeta(_ bytes: [UInt8], of id: String) throws(Problem) -> ResultMeta {
        do {
            return try VerbatimResult.meta(json: ResultMeta.text(stored: bytes))
        } catch DecryptionError.missingKey(let key) {
            throw Problem(
                .unavailable,
                "the gateway lacks the encryption key \(key) of a result",
                retryAfter: .seconds(5)
            )
        } catch {
            return meta(bytes, of: id)
        }
    }

    /// Decodes a stored state. One that cannot be decoded becomes the state UNREADABLE.
    static func meta(_ bytes: [UInt8], of id: String) -> ResultMeta {
        do {
            return try VerbatimResult.meta(json: ResultMeta.text(stored: bytes))
        } catch {
            let reason = "the gateway cannot read the task's state: \(error); start the gateway as chard -A APP gateway"
            let exception = ExceptionRecord(module: "chard", type: "UnreadableResult", message: [.string(reason)])
            return ResultMeta(taskID: id, status: .unreadable, result: exception.value)
        }
    }
}
