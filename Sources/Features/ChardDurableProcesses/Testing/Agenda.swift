import CeleryProtocol

/// The pending deliveries of a test run, in the order of their times.
struct Agenda {
    /// At the same time, reports are delivered before timers fire, and timers fire before events arrive.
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

    /// Processes are named by their places in the run.
    enum Action {
        case start(Int, CeleryMap, parent: ProcessState.Parent?)
        case command(ProcessCommand, to: Int)
        case timer(Int)
        case event(ProcessTestCase.Event)
    }

    /// A binary heap. `number` keeps equal entries in the order in which they were added.
    private var heap: [(entry: Entry, number: Int)] = []
    private var added = 0
    /// The number of entries that are not timers.
    private(set) var inputs = 0

    mutating func add(_ entry: Entry) {
        added += 1
        if entry.kind != .timer { inputs += 1 }
        heap.append((entry, added))
        var place = heap.count - 1
        while place > 0, isEarlier(place, (place - 1) / 2) {
            heap.swapAt(place, (place - 1) / 2)
            place = (place - 1) / 2
        }
    }

    mutating func next() -> Entry? {
        guard !heap.isEmpty else { return nil }
        heap.swapAt(0, heap.count - 1)
        let first = heap.removeLast().entry
        if first.kind != .timer { inputs -= 1 }
        var place = 0
        while 2 * place + 1 < heap.count {
            var child = 2 * place + 1
            if child + 1 < heap.count, isEarlier(child + 1, child) { child += 1 }
            guard isEarlier(child, place) else { break }
            heap.swapAt(place, child)
            place = child
        }
        return first
    }

    private func isEarlier(_ one: Int, _ other: Int) -> Bool {
        let a = heap[one]
        let b = heap[other]
        return (a.entry.time, a.entry.kind.rawValue, a.number) < (b.entry.time, b.entry.kind.rawValue, b.number)
    }
}
