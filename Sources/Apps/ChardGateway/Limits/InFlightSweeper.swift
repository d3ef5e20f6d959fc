import CeleryWorker
import ChardIO
import ChardRedis
import ChardStores

/// Releases the ended tasks of one client.
///
/// It reads the result backend, and only when the client is at its limit. Workers therefore do nothing for it, and it
/// works for every way in which a task can end, also on a Python worker.
actor InFlightSweeper {
    typealias Backends = @Sendable (_ environment: String) -> Celery?
    /// The progress of tasks whose states only the app can read. Nil if their environment has none of those.
    typealias AppStates = @Sendable (_ environment: String, _ ids: [String]) async throws -> [InFlightTask.Progress]?

    /// The pause between sweeps bounds the work that a client causes by retrying at its limit.
    private static let minPause = Duration.milliseconds(10)
    private static let pausePerTask = Duration.microseconds(20)
    /// A request is denied at once rather than wait longer than this for the next sweep.
    private static let maxWait = Duration.milliseconds(250)

    private let redis: RedisClient
    private let key: String
    private let timeout: Duration
    private let clock: any EngineClock
    private var latest: Task<Void, any Error>?
    /// Whether `latest` has yet to begin. Only then does it see every task that ended before a caller's request.
    private var isPending = false
    private var notBefore = ContinuousClock.now

    init(_ redis: RedisClient, key: String, timeout: Duration, clock: any EngineClock) {
        self.clock = clock
        self.redis = redis
        self.key = key
        self.timeout = timeout
    }

    /// Waits for a sweep that begins after this call. Concurrent callers share one.
    ///
    /// - Returns: False if the next sweep is too far off.
    func sweep(inApp: @escaping AppStates = { _, _ in nil }, _ backends: @escaping Backends) async throws -> Bool {
        guard notBefore - .now <= Self.maxWait else { return false }
        if !isPending {
            isPending = true
            latest = Task { [previous = latest] in
                _ = await previous?.result
                try await Task.sleep(until: notBefore)
                isPending = false
                let count = try await releaseAll(backends, inApp)
                notBefore = .now + Self.minPause + Self.pausePerTask * count
            }
        }
        try await latest?.value
        return true
    }

    /// - Returns: The number of tasks that remain in flight.
    private func releaseAll(_ backends: Backends, _ inApp: AppStates) async throws -> Int {
        var cursor = "0"
        var remaining = 0
        repeat {
            let reply = try await redis.send(RedisCommand("HSCAN", key: key, cursor, "COUNT", 1000)).array ?? []
            cursor = reply.first?.text ?? "0"
            let fields = reply.last?.array ?? []
            let tasks = stride(from: 1, to: fields.count, by: 2).map {
                InFlightTask(id: fields[$0 - 1].text ?? "", entry: fields[$0].text ?? "")
            }
            for (environment, tasks) in Dictionary(grouping: tasks, by: \.environment) {
                let ids = try await over(tasks, in: backends(environment), known: inApp(environment, tasks.map(\.id)))
                remaining += tasks.count - ids.count
                if !ids.isEmpty { _ = try await redis.send(RedisCommand("HDEL", key: key, arguments: ids)) }
            }
        } while cursor != "0"
        return remaining
    }

    /// The IDs of the tasks that no longer count. That is all of them if their environment was removed.
    private func over(
        _ tasks: [InFlightTask],
        in celery: Celery?,
        known: [InFlightTask.Progress]?
    ) async throws -> [String] {
        guard let celery, let results = celery.results else { return tasks.map(\.id) }
        async let purges = celery.purgeTimes()
        let progress = if let known { known } else { try await Self.progress(of: tasks, in: celery, results) }
        let purged = try await purges
        let now = Int(clock.wallTime / 1000)
        return zip(tasks, progress).filter { task, progress in
            task.isOver(progress, purged: purged[task.queue], timeout: timeout, now: now)
        }.map { $0.0.id }
    }

    private static func progress(
        of tasks: [InFlightTask],
        in celery: Celery,
        _ results: RedisResults
    ) async throws -> [InFlightTask.Progress] {
        // A result can be large, and its state comes first.
        let heads = try await results.client.pipeline(
            tasks.map { RedisCommand("GETRANGE", key: results.commands.key(of: $0.id), 0, 31) }
        )
        let known = heads.map { progress(head: $0.bytes ?? []) }
        let ends = try await celery.finalStates(of: zip(tasks, known).filter { $1 == nil }.map { $0.0.id })
        return zip(tasks, known).map { $1 ?? (ends[$0.id] == nil ? .running : .ended) }
    }

    /// Nil if the start of a stored result does not show its state, for example because it is compressed.
    static func progress(head: [UInt8]) -> InFlightTask.Progress? {
        let start = #"{"status": ""#.utf8
        guard head.starts(with: start) else { return head.isEmpty ? .unknown : nil }
        let state = String(decoding: head.dropFirst(start.count).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self)
        return TaskState(rawValue: state).isReady ? .ended : .running
    }
}
