public import CeleryProtocol
import ChardIO

/// Stops tasks from starting on all workers, by queue, task name or argument value. A task must match all given conditions.
public struct Pause: Sendable, Hashable {
    /// Names it in ``FlowControl/resume(_:)``.
    public internal(set) var id: String
    public var queue: String?
    /// A name, or a pattern such as `mail.*`.
    public var task: String?
    /// Argument values as strings, by name.
    public var arguments: [String: String]
    public var reason: String
    /// Nil lasts until it is resumed.
    public var until: Timestamp?
    public internal(set) var since: Timestamp
    /// Who has paused it.
    public var who: String

    /// - Parameters:
    ///   - queue: Only this one.
    ///   - task: Only tasks of this name or pattern.
    ///   - arguments: Only tasks with these values, such as `["customer_id": "42"]`.
    ///   - reason: Shown to operators.
    ///   - until: When it resumes automatically.
    ///   - who: Who paused it.
    public init(
        queue: String? = nil,
        task: String? = nil,
        arguments: [String: String] = [:],
        reason: String = "",
        until: Timestamp? = nil,
        who: String = ""
    ) {
        id = String(TaskID.make().prefix(8))
        self.queue = queue
        self.task = task
        self.arguments = arguments
        self.reason = reason
        self.until = until
        self.who = who
        since = Timestamp(microsecondsSince1970: WallClock.microseconds)
    }

    /// Whether the whole queue is paused, and so is not consumed.
    package var isOfWholeQueue: Bool { queue != nil && task == nil && arguments.isEmpty }
    package func isOf(queue name: String) -> Bool { queue == name && isOfWholeQueue }

    func isOver(at now: Int64) -> Bool { until.map { $0.microsecondsSince1970 <= now } ?? false }

    /// What is paused, in words.
    public var subject: String {
        let tasks = task.map { "tasks \($0)" }
        let values = arguments.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
        let what = [tasks, values.isEmpty ? nil : "with \(values.joined(separator: ", "))"].compactMap { $0 }
        guard let queue else { return what.joined(separator: " ") }
        return what.isEmpty ? "queue \(queue)" : "\(what.joined(separator: " ")) of queue \(queue)"
    }

    // MARK: In Redis

    var value: CeleryValue {
        let sortedArguments = arguments.sorted { $0.key < $1.key }.map { name, value in
            (name, CeleryValue.string(value))
        }
        return .map([
            "queue": queue.map { .string($0) } ?? .null,
            "task": task.map { .string($0) } ?? .null,
            "arguments": .map(CeleryMap(uniqueKeysWithValues: sortedArguments)),
            "reason": .string(reason),
            "who": .string(who),
            "since": .int(Int(since.microsecondsSince1970)),
            "until": until.map { .int(Int($0.microsecondsSince1970)) } ?? .null,
        ])
    }

    init?(id: String, _ value: CeleryValue) {
        guard let map = value.mapValue, let since = map["since"]?.intValue else { return nil }

        var arguments: [String: String] = [:]
        for (name, value) in map["arguments"]?.mapValue ?? [:] {
            arguments[name] = value.stringValue
        }

        self.init(
            queue: map["queue"]?.stringValue,
            task: map["task"]?.stringValue,
            arguments: arguments,
            reason: map["reason"]?.stringValue ?? "",
            until: map["until"]?.intValue.map { Timestamp(microsecondsSince1970: Int64($0)) },
            who: map["who"]?.stringValue ?? ""
        )
        self.id = id
        self.since = Timestamp(microsecondsSince1970: Int64(since))
    }
}
