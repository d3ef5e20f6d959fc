import Synchronization

/// Tracks whether RabbitMQ blocks the worker's publisher, because of a memory or disk alarm.
///
/// RabbitMQ then confirms nothing until its queues are drained, so no child may wait for a confirm. Children send by
/// themselves instead, as under Celery.
final class BrokerAlarm: Sendable {
    private struct Waits {
        var signals: [Int: ChangeSignal] = [:]
        var lastNumber = 0
    }

    private let isBlocked = Atomic(false)
    private let waits = Mutex(Waits())

    var isActive: Bool { isBlocked.load(ordering: .acquiring) }

    func setActive(_ isActive: Bool) {
        let wasActive = isBlocked.exchange(isActive, ordering: .releasing)
        guard isActive, !wasActive else { return }
        for signal in waits.withLock({ Array($0.signals.values) }) { signal.notify() }
    }

    /// Waits until a task's messages are confirmed, or an alarm is active.
    ///
    /// - Parameter signal: Is notified when `isConfirmed` may have changed.
    func wait(on signal: ChangeSignal, until isConfirmed: () -> Bool) async {
        let number = waits.withLock { waits in
            waits.lastNumber += 1
            waits.signals[waits.lastNumber] = signal
            return waits.lastNumber
        }
        defer { waits.withLock { $0.signals[number] = nil } }
        await signal.wait { isConfirmed() || isActive }
    }
}
