import CeleryProtocol
import ChardIO
import Synchronization

/// Keeps the slots and claims of this worker's runs from expiring, and finds the runs whose holds have expired because
/// their worker has died. ``FlowSupervisor`` calls it periodically.
final class HoldRenewer: EngineComponent {
    /// A slower reply means that the store was unavailable, for the other workers too.
    private static let maxReplyTime = HoldLimits.lease / 4
    /// How long the store must have been available, so that live workers have renewed their holds.
    private static let minHealthyTime = HoldLimits.lease / 2

    let resources: EngineResources
    private let runs: Runs
    private let parts: FlowComponents
    private let store: any HoldStore
    /// Since when the search for dead runs has worked without a failure. Shortly after a failure, the runs of live
    /// workers may seem dead.
    private let healthySince = Mutex<MonotonicTime?>(nil)

    init(runs: Runs, parts: FlowComponents, store: any HoldStore) {
        resources = runs.resources
        self.runs = runs
        self.parts = parts
        self.store = store
    }

    // MARK: This worker's runs

    /// Renews the slots and claims of all running tasks.
    func renewAll() async throws {
        try await withThrowingTaskGroup { group in
            for run in runs.running.all {
                guard let holds = run.holds else { continue }
                group.addTask {
                    try await self.renew(holds, in: run.delivery.lane)
                    if holds.isShared { try await self.postponeCheck(of: run) }
                }
            }
            try await group.waitForAll()
        }
    }

    private func renew(_ holds: Holds, in lane: Lane) async throws {
        let held = holds.current
        defer { releaseIfEnded(held, of: holds, in: lane) }
        if let slot = held.slot { try await store.keep(slot.token, slot.line) }
        if let watch = held.watch { try await store.watch(watch, in: lane.queue.name) }
        if let claim = held.claim { try await renewClaim(claim) }
    }

    private func renewClaim(_ held: Holds.HeldClaim) async throws {
        // The second attempt is for a store that has lost its data.
        for expected in [held.claim, nil] {
            let swap = try await store.swapClaim(
                held.key,
                from: expected,
                to: held.claim,
                lifetime: held.lifetime,
                listedFor: HoldLimits.lease
            )
            guard swap == .found(nil) else { return }
        }
    }

    /// Releases again what a renewal has restored, if the run has ended during that renewal.
    private func releaseIfEnded(_ renewed: Holds.State, of holds: Holds, in lane: Lane) {
        // Only a slot that was freed is released, because another task may have any other slot by now.
        if var slot = renewed.slot, slot.fate.isFreed.load(ordering: .acquiring) {
            slot.taken = nil
            parts.lines.permits.release(slot, in: lane)
        }
        if holds.current.watch == nil { runs.release.release(Holds.State(watch: renewed.watch), lane) }
    }

    /// While a task runs here, its followers need no check, which could find the state of an earlier run.
    private func postponeCheck(of run: TaskRun) async throws {
        let original = FollowedTask(task: run.message.task, id: run.message.id)
        let queue = run.delivery.lane.queue.name
        try await store.watchOriginal(original, in: queue, after: HoldLimits.lease, isSilent: false)
    }

    // MARK: The runs of dead workers

    /// Notifies the followers of runs that were acknowledged early and died with their worker.
    ///
    /// - Parameter isIncluded: Whether to search a consumed queue.
    func notifyFollowersOfDeadRuns(where isIncluded: (Lane) -> Bool) async throws {
        let began = clock.now
        // The time stays cleared if this search throws or is slow.
        let since = healthySince.withLock { $0.take() } ?? began
        let hasBeenHealthy = since.advanced(by: Self.minHealthyTime) < began

        for lane in pool.consumed where lane.hasEarlyAcknowledgements && isIncluded(lane) {
            let lapsed = try await store.lapsedRuns(in: lane.queue.name)
            guard clock.now < began.advanced(by: Self.maxReplyTime) else { return }
            guard hasBeenHealthy else { continue }
            for text in lapsed {
                if let run = WatchedRun(text) { try await notifyFollowers(of: run, in: lane) }
                try await store.unwatch(text, in: lane.queue.name)
            }
        }
        healthySince.withLock { $0 = since }
    }

    private func notifyFollowers(of run: WatchedRun, in lane: Lane) async throws {
        let known = lane.tasks[run.task]
        let stored = try await parts.followers.stored(run.id, known)
        let finalState = stored ?? DuplicateResults.FinalState(of: run.id, known)
        let rules = parts.state.overrides.rules(of: run.task, known?.rules.flow)
        try await parts.followers.close(run.id, with: finalState, rules)
    }
}
