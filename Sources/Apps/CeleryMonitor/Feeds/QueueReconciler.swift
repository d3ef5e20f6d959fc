import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// Orphans the tasks that the history counts as waiting, although their queue is too short to contain them.
///
/// A snapshot of the queues is checked some seconds after it was taken. By then, the events of the tasks that had left
/// the queues have arrived.
struct QueueReconciler: Sendable {
    private struct PendingCheck: Sendable {
        var snapshot: BrokerPicture
        /// Seconds since 1970.
        var due: Double
    }

    /// The seconds by which RabbitMQ's counts may lag.
    private static let countLag = 10.0
    /// The least number of seconds between two checks.
    private static let minInterval = 5.0
    /// A long backlog takes long to read, so the next check waits for this many times the duration of the last one.
    private static let restFactor = 20.0

    private let monitor: Monitor
    private var pending: PendingCheck?

    init(_ monitor: Monitor) {
        self.monitor = monitor
    }

    /// Checks the previous snapshot if it is due, and then keeps `snapshot` for the next check.
    mutating func reconcile(with snapshot: BrokerPicture) async throws {
        guard monitor.history.isWriter, monitor.fleet.isListening, snapshot.isCurrent else {
            pending = nil
            return
        }
        if let pending, monitor.now < pending.due { return }

        let began = monitor.now
        if let pending { try await orphanTasks(missingFrom: pending.snapshot) }

        let interval = max(Self.minInterval, Self.restFactor * (monitor.now - began))
        pending = PendingCheck(snapshot: snapshot, due: monitor.now + interval)
    }

    private func orphanTasks(missingFrom snapshot: BrokerPicture) async throws {
        let count = try await monitor.history.loseSight(
            outside: queues(in: snapshot),
            at: snapshot.time - Self.countLag,
            gapEnd: monitor.fleet.gapEnd
        )
        if count > 0 { monitor.changes.announce(.tasks) }
    }

    /// How many tasks each queue can contain. A queue of unknown length can contain any number.
    private func queues(in snapshot: BrokerPicture) -> History.Queues {
        let held = monitor.holds.current
        let debounced = monitor.catalog.descriptions.filter { $0.flow["debounce"] != nil }

        var queues = History.Queues()
        queues.exempt = Set(debounced.map(\.name))
        for queue in snapshot.queues {
            let size = queue.knowsReady ? queue.ready + queue.unacknowledged + held[queue.name].total : .max
            queues.sizes[queue.name] = size
            if size == 0, queue.knowsUnacknowledged { queues.empty.insert(queue.name) }
        }
        return queues
    }
}
