import CeleryWorker
import ChardIO
import ChardRedis
import ChardStores

/// Releases the ended tasks of one client.
///
/// It reads the result backend, and only when the client is at its limit. Workers therefore do nothing for it, and it
/// works for every way in which a task can end, also on a Python worker.
actor InFlightSweeper {
    /// Finds an environment by its name. It returns nil if the environment was removed from the settings.
    typealias Backends = @Sendable (_ environment: String) -> Celery?
    /// The progress of tasks whose states only the app can read. Nil if their environment has none of those.
    typealias AppStates = @Sendable (_ environment: String, _ ids: [String]) async throws -> [InFlightTask.Progress]?

    /// The pause between sweeps bounds the work that a client causes by retrying at its limit.
    private static let minPause = Duration.milliseconds(10)
    private static let pausePerTask = Duration.microseconds(20)
    /// A request is denied at once rather than wait longer than this for the next sweep.
    private static let maxWait = Duration.milliseconds(250)
    private static let tasksPerScan = 1000
    /// The cursor with which a scan of Redis starts and ends.
    private static let initialCursor = "0"
    /// A result can be large, and this many bytes at its start usually contain the state.
    private static let headBytes = 32

    private let redis: RedisClient
    /// The Redis key of the hash of the client's tasks in flight.
    private let key: String
    /// The client's `in_flight_timeout`.
    private let timeout: Duration
    private let clock: any EngineClock
    /// The sweep that was scheduled last.
    private var latest: Task<Void, any Error>?
    /// Whether `latest` has yet to begin. Only then does it see every task that ended before a caller's request.
    private var isPending = false
    /// The earliest start of the next sweep.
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
                let count = try await releaseAll(backends: backends, inApp: inApp)
                notBefore = .now + Self.minPause + Self.pausePerTask * count
            }
        }
        try await latest?.value
        return true
    }

    /// Removes the tasks that no longer count from the hash.
    ///
    /// - Returns: The number of tasks that remain in flight.
    private func releaseAll(backends: Backends, inApp: AppStates) async throws -> Int {
        var cursor = Self.initialCursor
        var remaining = 0
        repeat {
            let page = try await scan(from: cursor)
            cursor = page.nextCursor
            for (environment, tasks) in Dictionary(grouping: page.tasks, by: \.environment) {
                let celery = backends(environment)
                let progressInApp = try await inApp(environment, tasks.map(\.id))
                let ids = try await releasableIDs(of: tasks, in: celery, progressInApp: progressInApp)
                remaining += tasks.count - ids.count
                if !ids.isEmpty { _ = try await redis.send(RedisCommand("HDEL", key: key, arguments: ids)) }
            }
        } while cursor != Self.initialCursor
        return remaining
    }

    /// Reads one page of the hash.
    private func scan(from cursor: String) async throws -> (tasks: [InFlightTask], nextCursor: String) {
        let reply =
            try await redis.send(RedisCommand("HSCAN", key: key, cursor, "COUNT", Self.tasksPerScan)).array ?? []
        let idsAndEntries = reply.last?.array ?? []
        let tasks = stride(from: 1, to: idsAndEntries.count, by: 2).map { index in
            InFlightTask(id: idsAndEntries[index - 1].text ?? "", entry: idsAndEntries[index].text ?? "")
        }
        return (tasks: tasks, nextCursor: reply.first?.text ?? Self.initialCursor)
    }

    /// The IDs of the tasks that no longer count. That is all of them if their environment was removed.
    private func releasableIDs(
        of tasks: [InFlightTask],
        in celery: Celery?,
        progressInApp: [InFlightTask.Progress]?
    ) async throws -> [String] {
        guard let celery, let results = celery.store else { return tasks.map(\.id) }

        let (progress, purgeTimeByQueue) = try await concurrently(
            {
                if let progressInApp { return progressInApp }
                return try await Self.readProgress(of: tasks, in: celery, results: results)
            },
            { try await celery.purgeTimes() }
        )

        let nowMilliseconds = Int(clock.wallTime / 1000)
        return zip(tasks, progress).compactMap { task, progress in
            let purged = purgeTimeByQueue[task.queue]
            return task.isOver(progress, purged: purged, timeout: timeout, now: nowMilliseconds) ? task.id : nil
        }
    }

    /// Reads the start of each task's result, and the whole result where the start does not show the state.
    private static func readProgress(
        of tasks: [InFlightTask],
        in celery: Celery,
        results: RedisResults
    ) async throws -> [InFlightTask.Progress] {
        let heads = try await results.client.pipeline(
            tasks.map { RedisCommand("GETRANGE", key: results.commands.key(of: $0.id), 0, headBytes - 1) }
        )
        let progressInHeads = heads.map { progress(head: $0.bytes ?? []) }

        let undecidedIDs = zip(tasks, progressInHeads).compactMap { task, progress in progress == nil ? task.id : nil }
        let finalStates = try await celery.finalStates(of: undecidedIDs)
        return zip(tasks, progressInHeads).map { task, progress in
            progress ?? (finalStates[task.id] == nil ? .running : .ended)
        }
    }

    /// Nil if the start of a stored result does not show its state, for example because it is compressed.
    static func progress(head: [UInt8]) -> InFlightTask.Progress? {
        let start = #"{"status": ""#.utf8
        guard head.starts(with: start) else { return head.isEmpty ? .unknown : nil }
        let state = String(decoding: head.dropFirst(start.count).prefix { $0 != UInt8(ascii: "\"") }, as: UTF8.self)
        return TaskState(rawValue: state).isReady ? .ended : .running
    }
}
