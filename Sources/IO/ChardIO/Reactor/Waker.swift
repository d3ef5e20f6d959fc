import CChardReactor
import Glibc
import Synchronization

/// Wakes a reactor from any thread. Cheap when the reactor is busy: only a sleeping one costs a system call.
@usableFromInline
package final class Waker: Sendable {
    @usableFromInline
    enum Phase {
        @inlinable static var running: Int { 0 }
        @inlinable static var polling: Int { 1 }
        @inlinable static var notified: Int { 2 }
    }

    @usableFromInline let phase = Atomic<Int>(Phase.running)
    package let descriptor: Int32

    package init() {
        descriptor = chard_eventfd()
        precondition(descriptor >= 0, "cannot create an eventfd: errno \(errno)")
    }

    deinit { Glibc.close(descriptor) }

    /// Makes the reactor take another turn. What was put into an inbox before this call is seen in that turn.
    @inlinable
    package func wake() {
        if phase.exchange(Phase.notified, ordering: .sequentiallyConsistent) == Phase.polling { signal() }
    }

    @usableFromInline
    func signal() {
        var one: UInt64 = 1
        _ = Glibc.write(descriptor, &one, MemoryLayout<UInt64>.size)
    }

    /// Called by the reactor before a turn.
    package func beginTurn() { phase.store(Phase.running, ordering: .sequentiallyConsistent) }

    /// Called by the reactor before it sleeps; false when somebody called `wake` during the turn.
    package func beginPolling() -> Bool {
        phase.compareExchange(
            expected: Phase.running,
            desired: Phase.polling,
            ordering: .sequentiallyConsistent
        ).exchanged
    }

    /// Takes the wake-up out of the descriptor, so that it can announce the next one.
    package func drain() {
        var count: UInt64 = 0
        _ = Glibc.read(descriptor, &count, MemoryLayout<UInt64>.size)
    }
}
