import CeleryProtocol

/// The pending deliveries of a test run, in the order of their times.
struct Agenda {
    /// The order of entries with the same time: reports are delivered first, then timers fire, then events arrive.
    enum Kind: Int {
        case report, timer, event
    }

    struct Entry {
        var time: Int
        var action: Action

        var kind: Kind {
            switch action {
            case .start, .command: .report
            case .timer: .timer
            case .event: .event
            }
        }
    }

    /// What to deliver. A process is named by its index in the run.
    enum Action {
        case start(Int, CeleryMap, parent: ProcessState.Parent?)
        case command(ProcessCommand, to: Int)
        case timer(Int)
        case event(ProcessTestCase.Event)
    }

    private struct Element {
        let entry: Entry
        /// Keeps equal entries in the order in which they were added.
        let sequenceNumber: Int

        private var sortKey: (time: Int, kind: Int, sequenceNumber: Int) {
            (entry.time, entry.kind.rawValue, sequenceNumber)
        }

        func precedes(_ other: Element) -> Bool { sortKey < other.sortKey }
    }

    /// A binary heap with the earliest entry first.
    private var heap: [Element] = []
    private var addedCount = 0
    /// The number of entries that are not timers.
    private(set) var inputs = 0

    mutating func add(_ entry: Entry) {
        addedCount += 1
        if entry.kind != .timer { inputs += 1 }
        heap.append(Element(entry: entry, sequenceNumber: addedCount))
        siftUp()
    }

    /// Removes and returns the earliest entry.
    mutating func next() -> Entry? {
        guard !heap.isEmpty else { return nil }
        heap.swapAt(0, heap.count - 1)
        let first = heap.removeLast().entry
        if first.kind != .timer { inputs -= 1 }
        siftDown()
        return first
    }

    /// Moves the last element up to its position.
    private mutating func siftUp() {
        var index = heap.count - 1
        while index > 0 {
            let parent = (index - 1) / 2
            guard heap[index].precedes(heap[parent]) else { return }
            heap.swapAt(index, parent)
            index = parent
        }
    }

    /// Moves the first element down to its position.
    private mutating func siftDown() {
        var index = 0
        while 2 * index + 1 < heap.count {
            var child = 2 * index + 1
            if child + 1 < heap.count, heap[child + 1].precedes(heap[child]) { child += 1 }
            guard heap[child].precedes(heap[index]) else { return }
            heap.swapAt(index, child)
            index = child
        }
    }
}
