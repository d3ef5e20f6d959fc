import Synchronization

/// Counts work that is under way, and signals when none is left.
///
/// It has the methods of an `Atomic`, but always uses an ordering that publishes the work's effects.
package final class WorkCount: Sendable {
    private let count = Atomic(0)
    private let changes: ChangeSignal

    init(_ changes: ChangeSignal) { self.changes = changes }

    package func load(ordering: AtomicLoadOrdering = .acquiring) -> Int { count.load(ordering: .acquiring) }

    func add(_ amount: Int, ordering: AtomicUpdateOrdering = .relaxed) { count.add(amount, ordering: .relaxed) }

    func subtract(_ amount: Int, ordering: AtomicUpdateOrdering = .releasing) {
        if count.subtract(amount, ordering: .releasing).newValue == 0 { changes.notify() }
    }
}
