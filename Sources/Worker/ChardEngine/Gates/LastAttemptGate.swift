import CeleryProtocol
import ChardIO
import Synchronization

/// Isolates a task's last attempt, so that one task's crashes do not dead-letter another (G5 in `Tests/GUARANTEES.md`).
///
/// The attempt waits for the running tasks that have been through a crash, and no such task starts beside it. If the
/// attempt shares its process with other tasks, the same applies to all of them, but only briefly. Both periods are
/// limited, because tasks may be long or wait for each other.
final class LastAttemptGate: Gate {
    private struct Attempt {
        let identity: MessageIdentity
        /// Whether the attempt needs the worker to itself, because a crash of another task would end its process too.
        let isExclusive: Bool
        let since: MonotonicTime
        /// The attempt's run, once it has started. Until then the message waits without a slot, and is checked
        /// repeatedly.
        var run: TaskRun?
        var lastCheck: MonotonicTime

        /// Whether `candidate` is this attempt's message, and has not started yet.
        func isWaiting(as candidate: TaskRun) -> Bool { run == nil && identity == candidate.identity }
    }

    /// The periods of an isolation, counted from the attempt's arrival.
    private struct Isolation {
        /// How long the attempt waits for other tasks to end.
        let wait: Duration
        /// How long other tasks may not start.
        let hold: Duration
    }

    private static let pollInterval = Duration.milliseconds(200)
    /// How often a task that has been through a crash checks whether another task's last attempt is over.
    private static let crashedTaskPollInterval = Duration.seconds(1)
    /// A waiting attempt that has not been checked for this long was requeued or revoked.
    private static let checkTimeout = Duration.seconds(5)
    private static let fromCrashedTasks = Isolation(wait: .seconds(30), hold: .seconds(60))
    private static let fromAllTasks = Isolation(wait: .seconds(2), hold: .seconds(5))

    private let runs: Runs
    private let attempt = Mutex<Attempt?>(nil)
    private let isActive = Atomic(false)

    init(_ runs: Runs) { self.runs = runs }

    @inline(__always)
    func applies(to run: TaskRun) -> Bool { isActive.load(ordering: .relaxed) }

    /// Checks a run before its start is counted.
    func check(_ run: TaskRun) -> Verdict {
        let now = runs.clock.now
        return attempt.withLock { attempt in
            dropIfOver(&attempt, at: now)
            guard let current = attempt else { return .pass }
            guard current.isWaiting(as: run) else {
                let holdsBack = current.isExclusive && now < current.since.advanced(by: Self.fromAllTasks.hold)
                return holdsBack ? .wait(.here(Self.pollInterval)) : .pass
            }
            attempt?.lastCheck = now
            return mustWait(current, ignoring: run, at: now) ? .wait(.here(Self.pollInterval)) : .pass
        }
    }

    /// Checks a run after its start is counted, and begins the isolation if that start is the last. If the run has to
    /// wait, the caller subtracts the start again.
    func admit(_ run: TaskRun, start: Int) -> Verdict {
        let isLast = start == run.known.rules.maxDeliveries
        let now = runs.clock.now
        guard isLast || Self.hasCrashed(run) else { return .pass }
        return attempt.withLock { attempt in
            dropIfOver(&attempt, at: now)
            if attempt == nil, isLast {
                attempt = Attempt(identity: run.identity, isExclusive: sharesProcess(run), since: now, lastCheck: now)
                isActive.store(true, ordering: .relaxed)
            }

            guard let current = attempt else { return .pass }
            guard current.isWaiting(as: run) else {
                return .wait(.here(Self.crashedTaskPollInterval))
            }
            attempt?.lastCheck = now
            guard !mustWait(current, ignoring: run, at: now) else { return .wait(.here(Self.pollInterval)) }
            attempt?.run = run
            return .pass
        }
    }

    private func dropIfOver(_ attempt: inout Attempt?, at now: MonotonicTime) {
        guard let current = attempt else { return }
        let hasEnded: Bool
        if let run = current.run {
            hasEnded = !runs.running.contains(run)
        } else {
            hasEnded = now > current.lastCheck.advanced(by: Self.checkTimeout)
        }
        guard hasEnded || now >= current.since.advanced(by: Self.fromCrashedTasks.hold) else { return }
        attempt = nil
        isActive.store(false, ordering: .relaxed)
    }

    /// Whether a task that the attempt must wait for is running.
    private func mustWait(_ attempt: Attempt, ignoring run: TaskRun, at now: MonotonicTime) -> Bool {
        guard now < attempt.since.advanced(by: Self.fromCrashedTasks.wait) else { return false }
        let waitsForAll = attempt.isExclusive && now < attempt.since.advanced(by: Self.fromAllTasks.wait)
        return runs.running.all.contains { $0 !== run && (waitsForAll || Self.hasCrashed($0)) }
    }

    /// Whether a run's message has been through a crash. A second start does not show that, because the message may
    /// only have been prefetched the first time.
    private static func hasCrashed(_ run: TaskRun) -> Bool { run.state.withLock(\.starts) > 2 }

    /// Whether other tasks run in the same process as this one.
    private func sharesProcess(_ run: TaskRun) -> Bool {
        guard let task = run.known.task.python else {
            let external = runs.configuration.catalogue.settings(forTask: run.known.task.name)?.external
            return run.known.rules.pool != .processes && external == nil
        }
        if task.asyncConcurrency != nil { return true }
        guard let pythonPool = runs.pool.python else { return false }
        return !pythonPool.kind.runsOneTaskPerChild
    }
}
