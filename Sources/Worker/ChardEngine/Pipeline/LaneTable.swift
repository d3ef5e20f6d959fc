import Synchronization

/// The queues of a worker by number; more may come while it runs.
///
/// A lane is never taken out, only closed: what came through it keeps its number.
package final class LaneTable: Sendable {
    /// The runner pool reads the table under its own lock, so nothing may be called under this one.
    private let lanes: Mutex<[Lane]>
    /// Keeps additions in order without blocking readers.
    private let adding = Mutex(())

    init(_ lanes: [Lane]) { self.lanes = Mutex(lanes) }

    package subscript(index: Int) -> Lane { lanes.withLock { $0[index] } }

    package var all: [Lane] { lanes.withLock { $0 } }

    /// The lane of a queue; made by `make` from its number when there is none.
    ///
    /// `make` may read the table, but must not add to it.
    /// - Returns: The lane, and whether it is new.
    func lane(of queue: String, make: (Int) -> Lane) -> (lane: Lane, isNew: Bool) {
        adding.withLock { _ in
            let existing = all
            if let known = existing.first(where: { $0.queue.isCalled(queue) }) { return (known, false) }
            let new = make(existing.count)
            lanes.withLock { $0.append(new) }
            return (new, true)
        }
    }
}
