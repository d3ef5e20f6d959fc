import ChardIO
import Synchronization

/// Records in the store which unavailable servers this worker's tasks wait for. The autoscaler and the monitor read it.
final class UnavailableServers: Sendable {
    /// A server that is back is listed for at most this long. Waiting tasks renew the entry whenever they are checked.
    private static let maxLifetime = Duration.seconds(35)
    /// An entry is written again only if that extends it by more than this.
    private static let minExtension = Duration.seconds(1)

    /// When the entries that this worker has written expire.
    private let expiries = Mutex<[BusyServer: MonotonicTime]>([:])

    /// Records that a run is about to wait for a server. A failure is ignored, because no task depends on the entry.
    static func note(_ server: String, awaitedBy run: TaskRun, for wait: Duration, _ celery: Celery) {
        let name = Bottleneck(server: server, cause: .unavailable).storedName
        let entry = BusyServer(server: name, queue: run.queueName)
        let lifetime = min(wait + TurnLimits.busyLifetime, maxLifetime)
        guard let store = celery.holdStore,
            celery.attachments.one(UnavailableServers.init).extend(entry, to: lifetime, at: celery.clock.now)
        else { return }
        celery.clock.spawn { try? await store.markBusy([entry], for: lifetime) }
    }

    /// Returns whether the entry must be written.
    private func extend(_ entry: BusyServer, to lifetime: Duration, at now: MonotonicTime) -> Bool {
        let expiry = now.advanced(by: lifetime)
        return expiries.withLock { expiries in
            if let known = expiries[entry], expiry <= known.advanced(by: Self.minExtension) { return false }
            expiries[entry] = expiry
            return true
        }
    }
}

extension TaskRun {
    /// Counts a run's calls that wait for an unavailable server, or that have ended the run to wait in the broker.
    fileprivate final class OutageWaits: Sendable {
        let count = Atomic(0)
    }

    package var queueName: String { delivery.lane.queue.name }

    /// Whether the run's progress depends on a server's turns or on its return, and so not on the number of workers.
    package var dependsOnServer: Bool {
        let waits = state.withLock { $0.attachments }?.one(OutageWaits.init).count.load(ordering: .relaxed) ?? 0
        return isAtServer || waits > 0
    }
}

extension TaskContext {
    /// Records that the task is about to wait in the broker for an unavailable server.
    package func noteWait(for server: String, lasting wait: Duration) {
        UnavailableServers.note(server, awaitedBy: run, for: wait, celery)
        runValue(TaskRun.OutageWaits.init).count.add(1, ordering: .relaxed)
    }

    /// Waits in the task's slot for an unavailable server.
    package func wait(for server: String, lasting wait: Duration) async throws {
        noteWait(for: server, lasting: wait)
        let waits = runValue(TaskRun.OutageWaits.init)
        defer { waits.count.subtract(1, ordering: .relaxed) }
        try await Task.sleep(for: wait)
    }
}
