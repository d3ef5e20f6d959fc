import CeleryProtocol
import Synchronization

/// Keeps the slots and claims of this worker's runs from expiring. ``FlowSupervisor`` calls it periodically.
final class HoldRenewer: EngineComponent {
    let resources: EngineResources
    private let runs: Runs
    private let parts: FlowComponents
    private let store: any HoldStore

    init(runs: Runs, parts: FlowComponents, store: any HoldStore) {
        resources = runs.resources
        self.runs = runs
        self.parts = parts
        self.store = store
    }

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
        defer { releaseIfEnded(held, in: lane) }
        if let slot = held.slot { try await store.keep(slot.token, slot.line) }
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
    private func releaseIfEnded(_ renewed: Holds.State, in lane: Lane) {
        // Only a slot that was freed is released, because another task may have any other slot by now.
        if var slot = renewed.slot, slot.fate.isFreed.load(ordering: .acquiring) {
            slot.taken = nil
            parts.lines.permits.release(slot, in: lane)
        }
    }

    /// While a task runs here, its followers need no check, which could find the state of an earlier run.
    private func postponeCheck(of run: TaskRun) async throws {
        let original = FollowedTask(task: run.message.task, id: run.message.id)
        let queue = run.delivery.lane.queue.name
        try await store.watchOriginal(original, in: queue, after: HoldLimits.lease, isSilent: false)
    }
}
