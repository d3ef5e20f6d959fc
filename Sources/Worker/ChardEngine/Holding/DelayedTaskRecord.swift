import CeleryProtocol
import ChardIO
import ChardStores
import Logging
import Synchronization

/// Lists delayed tasks in Redis, in batches, so that their revocations last until they are due and `inspect` finds
/// them.
final class DelayedTaskRecord: Sendable {
    private enum Change: Equatable {
        /// Lists the task with its due time, in seconds since 1970.
        case add(dueTime: Double)
        case remove

        var dueTime: Double? {
            guard case .add(let dueTime) = self else { return nil }
            return dueTime
        }
    }

    private struct State {
        /// The changes that are not written yet, by task ID.
        var changes: [String: Change] = [:]
        /// The entries for `inspect scheduled` that are not written yet, by queue.
        var descriptions: [String: [ScheduledTaskStore.Entry]] = [:]
        var isWriting = false
    }

    /// A shorter delay needs no entry, because revocations do not expire that fast.
    private static let minDelay = Celery.holdLimit

    private let store: RevocationStore
    private let scheduled: ScheduledTaskStore?
    private let revocations: Revocations
    private let resources: EngineResources
    private let state = Mutex(State())

    /// Returns nil without Redis.
    init?(_ resources: EngineResources, _ revocations: Revocations) {
        guard let store = revocations.store else { return nil }
        self.store = store
        self.revocations = revocations
        self.resources = resources
        scheduled = ScheduledTaskStore(resources.context.celery)
    }

    func add(_ id: String, dueIn delay: Duration, eta: Timestamp, info: @autoclosure () -> CeleryValue, lane: Lane) {
        guard delay > Self.minDelay else { return }
        if scheduled != nil, lane.queue.broadcast == nil {
            let entry = ScheduledTaskStore.Entry(eta: eta, info: info())
            state.withLock { state in
                // The number of entries is limited, because they pile up during an outage.
                guard state.descriptions[lane.queue.name, default: []].count < ScheduledTaskStore.limit else { return }
                state.descriptions[lane.queue.name, default: []].append(entry)
            }
        }
        enqueue(.add(dueTime: WallClock.seconds + delay.secondsValue), for: id)
    }

    func remove(_ id: String) { enqueue(.remove, for: id) }

    /// Queues a change, and starts writing unless a write is under way.
    private func enqueue(_ change: Change, for id: String) {
        guard !store.results.isDenied else { return }
        let startsWriting = state.withLock { state in
            state.changes[id] = change
            return !exchange(&state.isWriting, with: true)
        }
        if startsWriting { resources.broker.inBackground(resources.context.clock) { await self.write() } }
    }

    private func write() async {
        while let changes = takeChanges() {
            let isDraining: @Sendable () -> Bool = { self.resources.broker.isDraining.load(ordering: .relaxed) }
            let descriptions = state.withLock { exchange(&$0.descriptions, with: [:]) }
            await resources.retrier.briefly("listing delayed tasks", until: isDraining) { [self] in
                let added = changes.compactMapValues(\.dueTime)
                try await store.noteDelays(added, now: WallClock.seconds)
                try await store.forgetDelays(changes.filter { $0.value == .remove }.map(\.key))
                // A revocation may have come before the entry.
                try await revocations.keepIfDelayed(added.keys.filter(revocations.contains))
                for (queue, entries) in descriptions { try await scheduled?.add(entries, to: queue) }
            }
        }
    }

    /// Removes and returns the queued changes. Returns nil, and ends the writing, if there are none.
    private func takeChanges() -> [String: Change]? {
        state.withLock { state in
            state.isWriting = !state.changes.isEmpty
            return state.isWriting ? exchange(&state.changes, with: [:]) : nil
        }
    }
}
