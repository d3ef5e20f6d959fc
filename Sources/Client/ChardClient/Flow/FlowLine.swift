/// A line of parked tasks: those that wait for the same rules with the same keys, or for the same pause.
package enum FlowLine: Sendable, Hashable {
    case limit(task: String, key: String)
    /// Delayed tasks that are due have a line of their own, which goes first.
    case rate(task: String, isDue: Bool = false)
    case keyed(KeyedLine)
    case pause(String)
    /// The messages of a holding queue that no line is recorded for. They pass the gates again.
    case stray(Int)

    /// Its form in Redis and in a parked message's header.
    package var text: String {
        switch self {
        case .limit(let task, let key): "limit\t\(task)\t\(key)"
        case .rate(let task, let isDue): "rate\t\(task)\(isDue ? "\tdue" : "")"
        case .keyed(let line): "keyed\t\(line.text)"
        case .pause(let id): "pause\t\(id)"
        case .stray(let holdingQueue): "stray\t\(holdingQueue)"
        }
    }

    /// Whether there is such a line for each value of an argument, and so any number of them.
    package var isPerKey: Bool {
        switch self {
        case .limit, .keyed: true
        case .rate, .pause, .stray: false
        }
    }

    package var keyed: KeyedLine? { if case .keyed(let line) = self { line } else { nil } }

    package var isRate: Bool { if case .rate = self { true } else { false } }

    /// With more holding queues than this, it shares one.
    package var maxHoldingQueues: Int { isPerKey ? HoldLimits.holdingQueuesOfLimits : HoldLimits.holdingQueues }

    package init?(_ text: String) {
        let parts = text.split(separator: "\t", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        switch (parts.first, parts.count) {
        case ("limit", 3): self = .limit(task: parts[1], key: parts[2])
        case ("rate", 2...3): self = .rate(task: parts[1], isDue: parts.count == 3)
        case ("keyed", 3):
            guard let line = KeyedLine(text.drop { $0 != "\t" }.dropFirst()) else { return nil }
            self = .keyed(line)
        case ("pause", 2): self = .pause(parts[1])
        case ("stray", 2):
            guard let holdingQueue = Int(parts[1]) else { return nil }
            self = .stray(holdingQueue)
        default: return nil
        }
    }
}
