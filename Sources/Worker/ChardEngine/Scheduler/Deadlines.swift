import ChardIO
import HeapModule

/// When the scheduler has to look at something again. A look that comes too early does no harm.
struct Deadlines {
    enum Subject: Hashable {
        case line(LineKey)
        case resource(FlowLine)
        case lane(Int)
    }

    private struct Item: Comparable {
        let time: MonotonicTime
        let number: Int
        let subject: Subject

        static func < (a: Self, b: Self) -> Bool { (a.time, a.number) < (b.time, b.number) }
    }

    private var heap = Heap<Item>()
    private var times: [Subject: MonotonicTime] = [:]
    private var added = 0

    var next: MonotonicTime? { heap.min?.time }

    /// Does nothing if the subject has an earlier deadline. It sets the later one again then.
    mutating func set(_ subject: Subject, to time: MonotonicTime) {
        guard time < times[subject] ?? .distantFuture else { return }
        times[subject] = time
        added += 1
        heap.insert(Item(time: time, number: added, subject: subject))
    }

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
