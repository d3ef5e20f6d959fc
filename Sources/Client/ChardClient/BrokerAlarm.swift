import Synchronization

/// Tracks whether RabbitMQ blocks the app's publisher, because of a memory or disk alarm.
///
/// RabbitMQ then confirms nothing until its queues are drained. It reports an alarm only to a connection that has
/// published during it, so the first messages of an alarm are on their way before it is known.
package final class BrokerAlarm: Sendable {
    package typealias Observer = @Sendable (_ isActive: Bool) -> Void

    private struct Observers {
        var byNumber: [Int: Observer] = [:]
        var lastNumber = 0
    }

    private let isBlocked = Atomic(false)
    private let observers = Mutex(Observers())

    package init() {}

    package var isActive: Bool { isBlocked.load(ordering: .acquiring) }

    /// Records the publisher's state, and notifies the observers of a change.
    package func setActive(_ isActive: Bool) {
        guard isBlocked.exchange(isActive, ordering: .acquiringAndReleasing) != isActive else { return }
        // The order is fixed, so that a simulation is repeatable.
        let all = observers.withLock { $0.byNumber }.sorted { $0.key < $1.key }
        for (_, observer) in all { observer(isActive) }
    }

    /// Calls `observer` after each change, and at once if an alarm is active. It must not use the publisher.
    ///
    /// - Returns: The number to pass to `removeObserver`.
    package func addObserver(_ observer: @escaping Observer) -> Int {
        let number = observers.withLock { observers in
            observers.lastNumber += 1
            observers.byNumber[observers.lastNumber] = observer
            return observers.lastNumber
        }
        if isActive { observer(true) }
        return number
    }

    package func removeObserver(_ number: Int) { observers.withLock { $0.byNumber[number] = nil } }
}

extension Celery {
    package var brokerAlarm: BrokerAlarm { attachments.one(BrokerAlarm.init) }
}
