import CeleryProtocol
import ChardIO
import Synchronization

/// Keeps other tasks away from a task's last attempt, so that one task's crashes do not dead-letter another (G5).
///
/// It waits for the tasks that have been through a crash, and holds back their starts. If it shares its process, it does
/// that for all other tasks too, but only briefly. Both are bounded, because tasks may be long or wait for each other.
final class LastAttemptGate: Gate {
    private struct Attempt {
        let identity: MessageIdentity
        let isAlone: Bool
        let since: MonotonicTime
        /// Set when it has started. Until then it waits outside of a slot, and must keep asking.
        var run: TaskRun?
        var askedAt: MonotonicTime
    }

    private static let poll = Duration.milliseconds(200)
    /// Counted from the attempt's arrival.
    private static let forCrashed = (wait: Duration.seconds(30), hold: Duration.seconds(60))
    private static let forAll = (wait: Duration.seconds(2), hold: Duration.seconds(5))

    private let runs: Runs
    private let attempt = Mutex<Attempt?>(nil)
    private let isActive = Atomic(false)

    init(_ runs: Runs) { self.runs = runs }

    @inline(__always)
    func applies(to run: TaskRun) -> Bool { isActive.load(ordering: .relaxed) }

    /// Before the start is counted.
    func check(_ run: TaskRun) -> Verdict {
        let now = runs.clock.now
        return attempt.withLock { attempt in
            dropIfOver(&attempt, now)
            guard let current = attempt else { return .pass }
            guard current.run == nil, current.identity == run.identity else {
                let holdsBack = current.isAlone && now < current.since.advanced(by: Self.forAll.hold)
                return holdsBack ? .wait(.here(Self.poll)) : .pass
            }
            attempt?.askedAt = now
            return isDisturbed(current, besides: run, now) ? .wait(.here(Self.poll)) : .pass
        }
    }

    /// After the start is counted. If the run has to wait, the caller takes the count back.
    func check(_ run: TaskRun, start: Int) -> Verdict {
        let isLast = start == run.known.rules.maxDeliveries
        let now = runs.clock.now
        guard isLast || Self.hasCrashed(run) else { return .pass }
        return attempt.withLock { attempt in
            dropIfOver(&attempt, now)
            if attempt == nil, isLast {
                attempt = Attempt(identity: run.identity, isAlone: sharesProcess(run), since: now, askedAt: now)
                isActive.store(true, ordering: .relaxed)
            }
            guard let current = attempt else { return .pass }
            guard current.run == nil, current.identity == run.identity else { return .wait(.here(Self.poll * 5)) }
            attempt?.askedAt = now
            guard !isDisturbed(current, besides: run, now) else { return .wait(.here(Self.poll)) }
            attempt?.run = run
            return .pass
        }
    }

    private func dropIfOver(_ attempt: inout Attempt?, _ now: MonotonicTime) {
        guard let current = attempt else { return }
        // A message that has stopped asking was requeued or revoked.
        let hasEnded =
            current.run.map { !runs.running.contains($0) } ?? (now > current.askedAt.advanced(by: .seconds(5)))
        guard hasEnded || now >= current.since.advanced(by: Self.forCrashed.hold) else { return }
        attempt = nil
        isActive.store(false, ordering: .relaxed)
    }

    private func isDisturbed(_ attempt: Attempt, besides run: TaskRun, _ now: MonotonicTime) -> Bool {
        guard now < attempt.since.advanced(by: Self.forCrashed.wait) else { return false }
        let waitsForAll = attempt.isAlone && now < attempt.since.advanced(by: Self.forAll.wait)
        return runs.running.all.contains { $0 !== run && (waitsForAll || Self.hasCrashed($0)) }
    }

    /// The second start may be that of a message that was only prefetched.
    private static func hasCrashed(_ run: TaskRun) -> Bool { run.state.withLock(\.starts) > 2 }

    private func sharesProcess(_ run: TaskRun) -> Bool {
        guard let task = run.known.task.python else {
            let external = runs.configuration.catalogue.settings(forTask: run.known.task.name)?.external
            return run.known.rules.pool != .processes && external == nil
        }
        return task.asyncConcurrency != nil || runs.pool.python?.kind.runsOneTaskPerChild == false
    }
}
