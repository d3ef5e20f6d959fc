import CeleryProtocol
import ChardAdmin
import ChardMonitorModel
import ChardRedisBroker

extension Monitor {
    /// Seconds by which RabbitMQ's counts and the workers' events can lag.
    private static var lag: Double { 10 }

    /// Whether a message that no worker was seen to finish or discard can still be in the broker.
    ///
    /// No broker finds a message by its ID, so only an empty queue proves that it is gone. The caller must also ask the
    /// workers, which may hold it.
    func mayBeQueued(_ task: TaskRecord, in snapshot: BrokerPicture) -> Bool {
        // Without `acks_late`, a worker acknowledges the message when the task starts.
        let lastQueued = max(task.received ?? 0, task.retried ?? 0, (task.sent ?? 0) - 1)
        let hasStarted = (task.started ?? -1) >= lastQueued
        if hasStarted, task.name.flatMap(catalog.acksLate) == false { return false }

        // A retry whose message nobody has reported can have any countdown.
        let hasUnreportedRetry = (task.retried ?? 0) > max(task.received ?? 0, (task.sent ?? 0) + 1)
        let due = task.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970 ?? 0
        let isSnapshotLater = max(due, task.timestamp) < snapshot.time - Self.lag
        guard !hasUnreportedRetry, snapshot.isCurrent, fleet.isListening, isSnapshotLater else { return true }

        guard let queues = possibleQueues(of: task, in: snapshot) else { return true }

        // A worker that is gone cannot be asked, and the broker will requeue what it held.
        let worker = task.worker.flatMap(fleet.worker)
        let hasRestarted = (worker?.firstHeard ?? 0) > lastQueued
        let isHolderGone = task.received != nil && (worker?.isAlive != true || hasRestarted)
        if isHolderGone, (snapshot.redis?.heldByOthers ?? 0) > 0 { return true }

        let held = holds.current
        return queues.contains { queue in
            queue.knownReady != 0 || held[queue.name].total > 0 || (isHolderGone && queue.unacknowledged > 0)
        }
    }

    /// The task's own queue, or all task queues if that is unknown. Returns nil if the snapshot may lack the queue.
    private func possibleQueues(of task: TaskRecord, in snapshot: BrokerPicture) -> [QueuePicture]? {
        if task.knowsQueue, let queue = task.queue.flatMap(snapshot.queue) { return [queue] }
        // Without the management API, the snapshot lacks the queues that are not configured.
        guard !snapshot.isPartial else { return nil }
        return snapshot.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }
    }
}
