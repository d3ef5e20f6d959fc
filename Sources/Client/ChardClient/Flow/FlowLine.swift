/// A line of parked tasks: those that wait for the same rules with the same keys, or for the same pause.
package enum FlowLine: Sendable, Hashable {
    case limit(task: String, key: String)
    /// Delayed tasks that are due have a line of their own, which goes first.
    case rate(task: String, isDue: Bool = false)
    case keyed(KeyedLine)
    case pause(String)
    /// The messages of a holding queue that no line is recorded for. They pass the gates again.
    case stray(Int)
    /// The messages of a task's keys that have got no holding queue of their own, in the order of their arrival. The
    /// name is empty for lines that have tasks of any name.
    case overflow(task: String)

    /// An overflow line is stored like a pause that has ended, so that a worker of 0.4.0 runs its messages too.
    private static let overflowPrefix = "overflow:"

    /// Its form in Redis and in a parked message's header.
    package var text: String {
        switch self {
        case .limit(let task, let key): "limit\t\(task)\t\(key)"
        case .rate(let task, let isDue): "rate\t\(task)\(isDue ? "\tdue" : "")"
        case .keyed(let line): "keyed\t\(line.text)"
        case .pause(let id): "pause\t\(id)"
        case .stray(let holdingQueue): "stray\t\(holdingQueue)"
        case .overflow(let task): "pause\t\(Self.overflowPrefix)\(task)"
        }
    }

    /// Whether there is such a line for each value of an argument, and so any number of them.
    package var isPerKey: Bool {
        switch self {
        case .limit, .keyed: true
        case .rate, .pause, .stray, .overflow: false
        }
    }

    /// The task whose rules apply to the line.
    package var task: String? {
        switch self {
        case .limit(let task, _), .rate(let task, _): task
        case .keyed(let line): line.task
        case .pause, .stray, .overflow: nil
        }
    }

    /// The line in which this one's messages are parked if it gets no holding queue. Nil if it always gets one.
    package var overflow: FlowLine? { isPerKey ? .overflow(task: task ?? "") : nil }

    package var isOverflow: Bool { if case .overflow = self { true } else { false } }

    package var keyed: KeyedLine? { if case .keyed(let line) = self { line } else { nil } }

    package var isRate: Bool { if case .rate = self { true } else { false } }

    package init?(_ text: String) {
        let parts = text.split(separator: "\t", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        switch (parts.first, parts.count) {
        case ("limit", 3): self = .limit(task: parts[1], key: parts[2])
        case ("rate", 2...3): self = .rate(task: parts[1], isDue: parts.count == 3)
        case ("keyed", 3):
            guard let line = KeyedLine(text.drop { $0 != "\t" }.dropFirst()) else { return nil }
            self = .keyed(line)
        case ("pause", 2) where parts[1].utf8.starts(with: Self.overflowPrefix.utf8):
            self = .overflow(task: String(decoding: parts[1].utf8.dropFirst(Self.overflowPrefix.count), as: UTF8.self))
        case ("pause", 2): self = .pause(parts[1])
        case ("stray", 2):
            guard let holdingQueue = Int(parts[1]) else { return nil }
            self = .stray(holdingQueue)
        default: return nil
        }
    }
}
