import ChardIO
import DequeModule
import Synchronization

/// The keyed lines that wait for a resource: a budget, a rate limit or the slots of a concurrency limit.
///
/// A thousand customers may share one. So only one line is woken at a time, by priority and then by fairness, and it wakes the
/// next when it has been served. A resource is named by the line that would wait for it alone.
final class LineWaiters: EngineComponent {
    private typealias Waiter = (key: LineKey, share: Share, place: Int)

    private struct Resource {
        var lines: Deque<Waiter> = []
        /// Asking earlier is useless, unless something is given back or a rule changes.
        var readyAt = MonotonicTime(nanoseconds: 0)
        var timer = MonotonicTime.distantFuture
    }

    /// A longer wait is left to `wakeAll`.
    private static let longestTimer = Duration.seconds(2)

    let resources: EngineResources
    private let table: LineTable
    private let places = Atomic(0)
    private let waiting = Mutex<[FlowLine: Resource]>([:])
    /// The limits that have refused a line since the last report, and when it will ask again. A budget records that itself.
    private let refusals = Mutex<[FlowLine: MonotonicTime]>([:])

    init(_ resources: EngineResources, _ table: LineTable) { (self.resources, self.table) = (resources, table) }

    func has(_ resource: FlowLine) -> Bool { waiting.withLock { $0[resource] != nil } }

    /// The line makes no call until it is woken. If it is refused again, it keeps its place.
    ///
    /// - Parameter time: For how long the resource has refused it. Nil if it was served, and lets the others go first.
    func add(_ key: LineKey, to resource: FlowLine, for time: Duration?) {
        let last = places.add(1, ordering: .relaxed).newValue
        let (share, place, misses) = table.update(key) { line in
            line.isAmongWaiters = true
            if time != nil { (line.isCalled, line.misses) = (false, line.misses + 1) }
            line.place = time == nil ? last : line.place ?? last
            return (line.share(of: key.line), line.place ?? last, line.misses)
        }
        // Another worker may give something back, so a long wait is checked at growing intervals.
        let end = time.map { clock.now.advanced(by: min($0, .seconds(1 << min(misses, 10)))) }
        waiting.withLock { waiting in
            var entry = waiting.removeValue(forKey: resource) ?? Resource()
            let index = place == last ? nil : entry.lines.firstIndex { $0.place > place }
            entry.lines.insert((key, share, place), at: index ?? entry.lines.count)
            entry.readyAt = end ?? entry.readyAt
            waiting[resource] = entry
        }
        guard let end else { return }
        if resource.keyed == nil { refusals.withLock { $0[resource] = end } }
        setTimer(of: resource)
    }

    /// Lets the monitor and the autoscaler tell a line that waits for a limit from one that waits for a worker.
    func reportRefusals() async throws {
        for (resource, end) in refusals.withLock({ exchange(&$0, with: [:]) }) {
            let time = Duration.nanoseconds(max(0, end.nanoseconds(since: clock.now))) + ThrottleRequest.patience
            try await celery.holdStore?.pauseThrottle(KeyedLine.refusals(of: resource), for: time)
        }
    }

    /// Lets the next line ask for the resource, if that may be available.
    ///
    /// - Parameter isFreed: Whether something has just been given back.
    func wake(_ resource: FlowLine, isFreed: Bool = false) {
        while let key = next(of: resource, isFreed: isFreed) {
            // Another thread may have chosen the same.
            guard remove(key, from: resource) else { continue }
            let hasMessages = table.update(key) { line in
                line.isAmongWaiters = false
                line.unblock()
                return line.hasMessages && clock.now >= line.notBefore
            }
            if hasMessages { return }
        }
    }

    /// Call it once a second, because other workers free slots too.
    func wakeAll(hasChanged: Bool) {
        let soon = hasChanged ? .distantFuture : clock.now.advanced(by: Self.longestTimer)
        let due = waiting.withLock { $0.filter { $0.value.readyAt <= soon }.map { ($0.key.text, $0.key) } }
        for (_, resource) in due.sorted(by: { $0.0 < $1.0 }) {
            wake(resource, isFreed: hasChanged)
            setTimer(of: resource)
        }
    }

    private func next(of resource: FlowLine, isFreed: Bool) -> LineKey? {
        let now = clock.now
        let lines = waiting.withLock { waiting in
            if isFreed { waiting[resource]?.readyAt = now }
            guard let entry = waiting[resource], now >= entry.readyAt else {
                return Deque<Waiter>()
            }
            return Deque(entry.lines.prefix(FairChoice.mostCandidates))
        }
        // Queues take turns, and their shares cannot be compared.
        guard let lane = lines.first?.key.lane else { return nil }
        let rivals = lines.filter { $0.key.lane == lane }
        return rivals[rivals.count == 1 ? 0 : pool.runners.first(of: rivals.map(\.share), lane: lane) ?? 0].key
    }

    private func remove(_ key: LineKey, from resource: FlowLine) -> Bool {
        waiting.withLock { waiting in
            guard let index = waiting[resource]?.lines.firstIndex(where: { $0.key == key }) else { return false }
            waiting[resource]?.lines.remove(at: index)
            if waiting[resource]?.lines.isEmpty == true { waiting[resource] = nil }
            return true
        }
    }

    private func setTimer(of resource: FlowLine) {
        let now = clock.now
        let end = waiting.withLock { waiting -> MonotonicTime? in
            guard let (end, timer) = waiting[resource].map({ ($0.readyAt, $0.timer) }), end != timer, end > now,
                end <= now.advanced(by: Self.longestTimer)
            else { return nil }
            waiting[resource]?.timer = end
            return end
        }
        guard let end else { return }
        clock.spawn { [self] in
            try? await clock.sleep(for: .nanoseconds(max(0, end.nanoseconds(since: clock.now))))
            if waiting.withLock({ $0[resource]?.timer == end }) { wake(resource) }
        }
    }
}
