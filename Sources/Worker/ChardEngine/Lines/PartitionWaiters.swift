import ChardIO
import OrderedCollections
import Synchronization

/// The partitions whose next message waits for a limit. It waits in place, because later ones would pass it.
///
/// A partition that a resource has refused gets it before those that began to wait later.
final class PartitionWaiters: Sendable {
    private struct Waiter {
        var askedAt: MonotonicTime
        /// When it should ask again.
        var due: MonotonicTime
        /// Nil while it asks for the first time.
        var resource: FlowLine?
        /// False if it only lets another go first.
        var wasRefused = false
        /// After this, it holds up nobody, because its message may be gone.
        var deadline = MonotonicTime.distantFuture
        var isAsking = true
        var isWoken = false
        var sleep: Task<Void, Never>?
    }

    /// Rules change, and other workers free slots.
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
        let lane = run.delivery.lane.index
        guard let since = beginAsking(lane, resources) else { return .wait(.here(Self.longestSleep)) }
        let obstacle = try await acquire(since)
        let (time, now) = (min(obstacle?.time ?? .zero, Self.longestSleep), clock.now)
        let left = waiters.withLock { waiters in
            let before = waiters[lane]?.resource
            waiters[lane]?.resource = obstacle?.resource
            waiters[lane]?.wasRefused = true
            waiters[lane]?.isAsking = false
            waiters[lane]?.due = now.advanced(by: time)
            if obstacle == nil { waiters[lane] = nil }
            return before == obstacle?.resource ? nil : before
        }
        if let left { wake(left) }
        guard obstacle != nil else { return .pass }
        // Up to a tenth more, or the worker with the shortest way to Redis would always be first.
        return .wait(.here(time + time * Int(now.nanoseconds / 1000 % 100) / 1000))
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

    /// Lets the next partition ask for the resource at once.
    ///
    /// - Parameter isFreed: Whether something has just been given back, which a request under way may have missed.
    func wake(_ resource: FlowLine, isFreed: Bool = false) {
        let sleep = waiters.withLock { waiters -> Task<Void, Never>? in
            let next = waiters.values.firstIndex { $0.resource == resource && !$0.isWoken }
            for index in waiters.values.indices where index == next || isFreed && waiters.values[index].isAsking {
                waiters.values[index].isWoken = true
                waiters.values[index].due = min(waiters.values[index].due, clock.now)
            }
            return next.flatMap { waiters.values[$0].sleep.take() }
        }
        sleep?.cancel()
    }

    /// Returns the time since which the message has waited, or nil if another partition goes first.
    private func beginAsking(_ lane: Int, _ resources: [FlowLine]) -> MonotonicTime? {
        let now = clock.now
        return waiters.withLock { waiters in
            let earlier = waiters[lane]
            var own = Waiter(askedAt: now, due: now.advanced(by: Self.longestSleep))
            (own.resource, own.wasRefused) = (earlier?.resource, earlier?.wasRefused == true)
            defer { waiters[lane] = own }
            let first = waiters.values[..<(waiters.index(forKey: lane) ?? waiters.count)]
                .firstIndex { $0.wasRefused && now < $0.deadline && $0.resource.map(resources.contains) == true }
            guard let first else {
                // A rate limit allows no burst, so the starts that it has missed for want of a slot are lost.
                return earlier.flatMap { now <= $0.due.advanced(by: WaitingLine.slowCall) ? $0.askedAt : nil } ?? now
            }
            waiters.values[first].deadline = min(waiters.values[first].deadline, now.advanced(by: Self.patience))
            (own.resource, own.wasRefused, own.isAsking) = (waiters.values[first].resource, false, false)
            return nil
        }
    }
}
