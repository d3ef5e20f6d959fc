/// What a message needs before it may start. `Classifier` finds it out once.
final class Needs: Sendable {
    /// It names the resources, and the fairness key.
    let line: FlowLine
    /// What the task uses of its throttle.
    let cost: Int
    /// Its concurrency limit.
    let limit: Int?
    /// How many tasks of the line can start soon, at best.
    let burst: Int
    /// Of its fairness key.
    let weight: Double
    /// See `PriorityScale`.
    let rank: Int?
    /// Whether it keeps its place in the prefetch window, as under Celery.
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
    static func budget(_ scope: KeyedLine.Scope) -> FlowLine {
        var line = KeyedLine()
        line.throttle = scope.shared
        return .keyed(line)
    }

    /// Everything that may refuse a task of this line.
    var resources: [FlowLine] {
        switch self {
        case .stray: []
        case .pause: [self]
        case .rate(let task, _): [.rate(task: task)]
        case .limit(let task, _): [.rate(task: task), self]
        case .keyed(let line):
            [line.task.map { .rate(task: $0) }, line.throttle.map(Self.budget), line.slots].compactMap(\.self)
        }
    }

    /// The resource of its concurrency limit.
    var slots: FlowLine? { if case .limit = self { self } else { keyed?.slots } }

    var isPause: Bool { if case .pause = self { true } else { false } }
}
