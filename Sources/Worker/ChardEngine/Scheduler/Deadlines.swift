import ChardIO
import HeapModule

/// The times at which the scheduler must check a line, a resource or a queue again. A check that comes early does no
/// harm.
struct Deadlines {
    enum Subject: Hashable {
        case line(LineKey)
        case resource(FlowLine)
        case queue(Int)
        /// The first of a queue's delayed messages.
        case delay(Int)
    }

    private struct Item: Comparable {
        let time: MonotonicTime
        /// Orders the items that have the same time by when they were added.
        let number: Int
        let subject: Subject

        static func < (a: Self, b: Self) -> Bool { (a.time, a.number) < (b.time, b.number) }
    }

    private var heap = Heap<Item>()
    /// The current deadline of each subject. Items of the heap with another time are obsolete.
    private var times: [Subject: MonotonicTime] = [:]
    private var added = 0

    var next: MonotonicTime? { heap.min?.time }

    /// Sets a subject's deadline, unless it has an earlier one. The check at that earlier time sets the later deadline
    /// again.
    mutating func set(_ subject: Subject, to time: MonotonicTime) {
        guard time < times[subject] ?? .distantFuture else { return }
        times[subject] = time
        added += 1
        heap.insert(Item(time: time, number: added, subject: subject))
    }

    /// Removes and returns the subject with the earliest deadline, if that has passed.
    mutating func takeDue(at now: MonotonicTime) -> Subject? {
        while let item = heap.min, item.time <= now {
            heap.removeMin()
            guard times[item.subject] == item.time else { continue }
            times[item.subject] = nil
            return item.subject
        }
        return nil
    }
}
