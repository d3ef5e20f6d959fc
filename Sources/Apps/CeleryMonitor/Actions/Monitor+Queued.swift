import CeleryProtocol
import ChardAdmin
import ChardMonitorModel
import ChardRedisBroker

extension Monitor {
    /// Seconds by which RabbitMQ's counts and the workers' events can lag.
    private static let lag = 10.0

    /// Whether a message that no worker was seen to finish or discard can still be in the broker.
    ///
    /// No broker finds a message by its ID, so only an empty queue proves that it is gone. The caller must also ask the
    /// workers, which may hold it.
    func mayBeQueued(_ task: TaskRecord, in snapshot: BrokerPicture) -> Bool {
        if isAcknowledged(task) { return false }
        guard isRecentEnough(snapshot, for: task) else { return true }
        guard let queues = possibleQueues(of: task, in: snapshot) else { return true }

        // A worker that is gone cannot be asked, and the broker will requeue what it held.
        let isHolderGone = hasLostItsWorker(task)
        if isHolderGone, (snapshot.redis?.heldByOthers ?? 0) > 0 { return true }

        let held = holds.current
        return queues.contains { queue in
            queue.knownReady != 0 || held[queue.name].total > 0 || (isHolderGone && queue.unacknowledged > 0)
        }
    }

    /// Whether the task's last message is known to be acknowledged. Without `acks_late`, that happens at its start.
    private func isAcknowledged(_ task: TaskRecord) -> Bool {
        guard let started = task.started, started >= task.lastQueued else { return false }
        guard let acksLate = task.name.flatMap(catalog.acksLate) else { return false }
        return !acksLate
    }

    /// Whether the snapshot was taken after the task's last message was due, so that it would count the message.
    private func isRecentEnough(_ snapshot: BrokerPicture, for task: TaskRecord) -> Bool {
        // A retry whose message nobody has reported can have any countdown.
        guard !task.hasUnreportedRetry, snapshot.isCurrent, fleet.isListening else { return false }
        let due = task.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970 ?? 0
        return max(due, task.timestamp) < snapshot.time - Self.lag
    }

    /// Whether the worker that received the task has stopped or restarted since.
    private func hasLostItsWorker(_ task: TaskRecord) -> Bool {
        guard task.received != nil else { return false }
        guard let worker = task.worker.flatMap(fleet.worker), worker.isAlive else { return true }
        return worker.firstHeard > task.lastQueued
    }

    /// The task's own queue, or all task queues if that is unknown. Returns nil if the snapshot may lack the queue.
    private func possibleQueues(of task: TaskRecord, in snapshot: BrokerPicture) -> [QueuePicture]? {
        if task.knowsQueue, let queue = task.queue.flatMap(snapshot.queue) { return [queue] }
        // Without the management API, the snapshot lacks the queues that are not configured.
        guard !snapshot.isPartial else { return nil }
        return snapshot.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }
    }
}

extension TaskRecord {
    /// The seconds by which the time of `task-sent` may differ from the worker's events for the same message.
    private static let sentTolerance = 1.0

    /// When the task's last message was queued, at the earliest. It is zero if no event says so.
    fileprivate var lastQueued: Double { max(received ?? 0, retried ?? 0, (sent ?? 0) - Self.sentTolerance) }

    /// Whether the task was retried, but neither a sender nor a worker has reported the new message.
    fileprivate var hasUnreportedRetry: Bool { (retried ?? 0) > max(received ?? 0, (sent ?? 0) + Self.sentTolerance) }
}
