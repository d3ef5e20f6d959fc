/// What a message needs before it may start. `Classifier` computes it once for each message.
final class Needs: Sendable {
    /// The message's line, which names its resources and its fairness key.
    let line: FlowLine
    /// How much of its throttle the task uses.
    let cost: Int
    /// The size of the task's concurrency limit.
    let limit: Int?
    /// How many tasks of the line can start soon, at best.
    let burst: Int
    /// The weight of the task's fairness key.
    let weight: Double
    /// The message's priority on its queue's `PriorityScale`.
    let rank: Int?
    /// Whether the message waits in the prefetch window, as under Celery, and is never parked.
    let waitsInWindow: Bool

    init(
        _ line: FlowLine,
        cost: Int = 1,
        limit: Int? = nil,
        burst: Int = .max,
        weight: Double = 1,
        rank: Int? = nil,
        waitsInWindow: Bool = false
    ) {
        self.line = line
        self.cost = cost
        self.limit = limit
        self.burst = burst
        self.weight = weight
        self.rank = rank
        self.waitsInWindow = waitsInWindow
    }
}

/// A resource is named by the line that would wait for it alone.
extension FlowLine {
    /// The resource of a throttle's budget.
    static func budget(_ scope: KeyedLine.Scope) -> FlowLine {
        var line = KeyedLine()
        line.throttle = scope.shared
        return .keyed(line)
    }

    /// The resources that a task of this line needs a permit from.
    var resources: [FlowLine] {
        switch self {
        case .stray, .overflow: []
        case .pause: [self]
        case .rate(let task, _): [.rate(task: task)]
        case .limit(let task, _): [.rate(task: task), self]
        case .keyed(let line):
            [line.task.map { .rate(task: $0) }, line.throttle.map(Self.budget), line.slots, serverTurns]
                .compactMap(\.self)
        }
    }

    /// The resource of the line's concurrency limit, if it has one.
    var slots: FlowLine? {
        if case .limit = self { return self }
        return keyed?.slots
    }

    /// The resource of the server's turns, if the line needs one.
    var serverTurns: FlowLine? {
        guard let server = keyed?.server else { return nil }
        var line = KeyedLine()
        line.server = server
        return .keyed(line)
    }

    var isPause: Bool { if case .pause = self { true } else { false } }
}
