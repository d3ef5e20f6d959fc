import CeleryWorker
import ChardAdmin
import ChardIO
import ChardMonitorModel
import Synchronization

/// Counts the tasks that pauses and concurrency limits hold, in the background, so that no page waits for Redis.
final class HoldWatch: Sendable {
    private static let timeout = Duration.seconds(5)

    private let flow: FlowControl?
    private let index: BrokerLineIndex
    private let broker: BrokerWatch
    private let interval: Duration
    private let redaction: Redaction
    private let changes: ChangeHub
    private let state = Mutex(HeldCounts())
    /// The queues that had tasks at the last count.
    private let occupied = Mutex<Set<String>>([])

    init(celery: Celery, broker: BrokerWatch, interval: Duration, redaction: Redaction, changes: ChangeHub) {
        flow = try? FlowControl(celery)
        index = BrokerLineIndex(celery)
        self.broker = broker
        self.interval = interval
        self.redaction = redaction
        self.changes = changes
    }

    /// The redacted counts. While Redis is unavailable, these are the last known ones.
    var current: HeldCounts { state.withLock { $0 } }

    /// Whether there is a Redis for flow control. Without one, nothing can be paused, and only rate limits park tasks.
    var hasStore: Bool { flow != nil }

    func run() async {
        while !Task.isCancelled {
            await look()
            try? await Task.sleep(for: interval)
        }
    }

    /// Counts the held tasks now, and updates the open pages. Actions call this, so that the next page shows their
    /// effect.
    func look() async {
        let began = WallClock.seconds
        guard canHoldTasks else { return }
        if await refresh(began: began) { changes.announce(.queues) }
    }

    /// Counts the held tasks for a page, unless the counts are newer than `age` seconds.
    func refresh(unlessNewerThan age: Double) async {
        let began = WallClock.seconds
        guard canHoldTasks, began - current.time >= age else { return }
        await refresh(began: began)
    }

    private var canHoldTasks: Bool { hasStore || broker.picture.queue(BrokerLineIndex.name) != nil }

    /// Stores new counts, or why there are none.
    ///
    /// - Returns: False if it was cancelled before it had either.
    @discardableResult
    private func refresh(began: Double) async -> Bool {
        do {
            let counts = try await withTimeout(Self.timeout, "counting held tasks") { try await self.count() }
            // A slower count that began earlier must not bring back a pause that has just ended.
            state.withLock { state in
                if began >= state.time { state = counts.redacted(redaction).following(state, at: began) }
            }
            broker.held.withLock { $0 = current.queues }
        } catch {
            guard !Task.isCancelled else { return false }
            state.withLock { $0.problem = "\(error)" }
        }
        return true
    }

    private func count() async throws -> HeldCounts {
        let pauses = try await flow?.pauses() ?? []
        let lines =
            if let flow { try await flow.lines(limit: HeldCounts.mostLines) } else { try await index.allLines() }

        let snapshot = broker.picture
        let depths = Dictionary(snapshot.queues.map { ($0.name, $0.knownReady) }) { first, _ in first }
        // Without the management API, the snapshot has no holding queues.
        let listsAllQueues = !snapshot.isPartial && snapshot.time != 0
        let wereOccupied = occupied.withLock { $0 }

        func depth(of name: String) async throws -> Int {
            switch depths[name] {
            case .none where listsAllQueues:
                return 0
            // A new queue's first statistics may be older than its first task, so the broker confirms a fall to zero.
            case .some(let depth?) where depth > 0 || !wereOccupied.contains(name):
                return depth
            default:
                return try await broker.status(name)?.messages ?? 0
            }
        }

        var areOccupied: Set<String> = []
        var counts = try await HeldCounts(pauses: pauses, lines: lines) { name in
            let count = try await depth(of: name)
            if count > 0 { areOccupied.insert(name) }
            return count
        }
        occupied.withLock { $0 = areOccupied }
        counts.bottlenecks = try await flow?.bottlenecks() ?? [:]
        return counts
    }
}

extension HeldCounts {
    /// Stamps new counts with their time, and takes from the earlier ones since when each pause has held tasks.
    func following(_ earlier: HeldCounts, at now: Double) -> HeldCounts {
        var held = self
        held.time = now
        for (index, paused) in pauses.enumerated() where paused.count > 0 {
            let before = earlier.pauses.first { $0.pause.id == paused.pause.id }
            held.pauses[index].holdingSince = before?.holdingSince ?? now
        }
        return held
    }
}
