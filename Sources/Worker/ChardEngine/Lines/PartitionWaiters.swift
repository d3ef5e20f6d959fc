import ChardIO
import OrderedCollections
import Synchronization

/// The partitions whose next message waits for a limit. It waits in place, because later ones would pass it.
///
/// A partition that a resource has refused gets it before those that began to wait later.
final class PartitionWaiters: Sendable {
    private struct Waiter {
        var resource: FlowLine
        var askedAt: MonotonicTime
        /// When it should ask again.
        var due: MonotonicTime
        /// Since when the resource refuses it. Nil if it only lets another go first.
        var refusedSince: MonotonicTime?
        /// After this, it holds up nobody, because its message may be gone.
        var deadline = MonotonicTime.distantFuture
        var isWoken = false
        var sleep: Task<Void, Never>?
    }

    /// Rules may change meanwhile.
    private static let longestSleep = Duration.milliseconds(250)
    private static let patience = Duration.seconds(1)

    private let clock: any EngineClock
    /// By lane, in the order in which they began to wait.
    private let waiters = Mutex<OrderedDictionary<Int, Waiter>>([:])

    init(clock: any EngineClock) { self.clock = clock }

    /// - Parameter acquire: Gets all of the resources or none. Its argument is the time since which the message has waited.
    func check(
        _ run: TaskRun,
        needing resources: [FlowLine],
        acquire: (MonotonicTime) async throws -> KeyedPermits.Obstacle?
    ) async rethrows -> Verdict {
        let (lane, start) = (run.delivery.lane.index, clock.now)
        if letsOtherGoFirst(lane, resources, at: start) { return .wait(.here(Self.longestSleep)) }
        let earlier = waiters.withLock { $0[lane] }
        // A rate limit allows no burst, so the starts that it has missed for want of a slot are lost.
        let since = earlier.flatMap { start <= $0.due.advanced(by: WaitingLine.slowCall) ? $0.askedAt : nil }
        let obstacle = try await acquire(since ?? start)
        defer { if let earlier, earlier.resource != obstacle?.resource { wake(earlier.resource) } }
        guard let obstacle else {
            waiters.withLock { $0[lane] = nil }
            return .pass
        }
        let (now, refusedSince) = (clock.now, earlier?.resource == obstacle.resource ? earlier?.refusedSince : nil)
        let time = Self.sleep(at: obstacle, since: refusedSince ?? now, now: now)
        waiters.withLock {
            $0[lane] = Waiter(
                resource: obstacle.resource,
                askedAt: start,
                due: now.advanced(by: time),
                refusedSince: refusedSince ?? now
            )
        }
        return .wait(.here(time))
    }

    /// Cancelling the task ends the wait of the lane's message.
    func noteSleep(_ sleep: Task<Void, Never>, of lane: Lane) {
        let isWoken = waiters.withLock { waiters in
            waiters[lane.index]?.sleep = sleep
            defer { waiters[lane.index]?.isWoken = false }
            return waiters[lane.index]?.isWoken == true
        }
        if isWoken { sleep.cancel() }
    }

    /// Only one worker can run a partition, so the others must have a chance too. That is why a freed slot wakes nobody, and
    /// why the time varies by a tenth.
    private static func sleep(
        at obstacle: KeyedPermits.Obstacle,
        since: MonotonicTime,
        now: MonotonicTime
    ) -> Duration {
        let check = min(
            max(Duration.nanoseconds(now.nanoseconds(since: since) / 5), .milliseconds(5)),
            .milliseconds(100)
        )
        let time = obstacle.isSlot ? check : min(obstacle.time, longestSleep)
        return time + time * Int(now.nanoseconds / 1000 % 100) / 1000
    }

    /// Lets the next partition ask for the resource at once.
    private func wake(_ resource: FlowLine) {
        let sleep = waiters.withLock { waiters -> Task<Void, Never>? in
            guard let next = waiters.values.firstIndex(where: { $0.resource == resource && !$0.isWoken }) else {
                return nil
            }
            waiters.values[next].isWoken = true
            waiters.values[next].due = min(waiters.values[next].due, clock.now)
            return waiters.values[next].sleep.take()
        }
        sleep?.cancel()
    }

    private func letsOtherGoFirst(_ lane: Int, _ resources: [FlowLine], at now: MonotonicTime) -> Bool {
        waiters.withLock { waiters in
            let first = waiters.values[..<(waiters.index(forKey: lane) ?? waiters.count)]
                .firstIndex { $0.refusedSince != nil && now < $0.deadline && resources.contains($0.resource) }
            guard let first else { return false }
            waiters.values[first].deadline = min(waiters.values[first].deadline, now.advanced(by: Self.patience))
            let resource = waiters.values[first].resource
            waiters[lane] = Waiter(resource: resource, askedAt: now, due: now.advanced(by: Self.longestSleep))
            return true
        }
    }
}
