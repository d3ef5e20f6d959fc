import CeleryProtocol
import ChardAdmin
import ChardMonitorModel
import ChardRedisBroker

extension Monitor {
    /// Seconds by which RabbitMQ's counts and the workers' events can lag.
    private static var lag: Double { 10 }

    /// Whether a message that no worker was seen to finish or discard can still be in the broker.
    ///
    /// No broker finds a message by its ID, so only an empty queue proves that it is gone. Ask the workers too.
    func mayBeQueued(_ task: TaskRecord, in picture: BrokerPicture) -> Bool {
        let lastQueued = max(task.received ?? 0, task.retried ?? 0, (task.sent ?? 0) - 1)
        if task.started ?? -1 >= lastQueued, task.name.flatMap(catalog.acksLate) == false { return false }
        let due = task.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970 ?? 0
        // A retry whose message nobody has reported can have any countdown.
        guard task.retried ?? 0 <= max(task.received ?? 0, (task.sent ?? 0) + 1), picture.isCurrent, fleet.isListening,
            max(due, task.timestamp) < picture.time - Self.lag
        else { return true }
        let own = task.knowsQueue ? task.queue.flatMap(picture.queue) : nil
        // Without the management API, the picture lacks the queues that are not configured.
        guard own != nil || !picture.isPartial else { return true }
        let queues = own.map { [$0] } ?? picture.queues.filter { !QueueNaming.isInternal($0.name) && !$0.isDeadLetters }
        // A worker that is gone cannot be asked, and the broker will take back what it held.
        let worker = task.worker.flatMap(fleet.worker)
        let isHolderGone = task.received != nil && (worker?.isAlive != true || worker?.firstHeard ?? 0 > lastQueued)
        if isHolderGone, picture.redis?.heldByOthers ?? 0 > 0 { return true }
        let held = holds.current
        return queues.contains { queue in
            queue.knownReady != 0 || held[queue.name].total > 0 || isHolderGone && queue.unacknowledged > 0
        }
    }
}
