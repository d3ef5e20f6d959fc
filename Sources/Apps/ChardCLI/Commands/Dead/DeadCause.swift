import CeleryWorker
import ChardDeadLetters

/// The dead letters of one queue that have the same task, reason and error.
struct DeadCause {
    /// How many characters of an error a table shows.
    static let maxErrorLength = 120

    let queue: String
    let group: DeadGroup

    static func table(_ causes: [DeadCause]) -> TextTable {
        var table = TextTable("messages", "queue", "task", "reason", "newest", "error")
        for cause in causes {
            table.add(
                "\(cause.group.count)",
                cause.queue,
                cause.group.task ?? "-",
                cause.group.reason,
                Self.timeText(cause.group.newest) ?? "-",
                String(cause.group.line.prefix(maxErrorLength))
            )
        }
        return table
    }

    /// The cause as `--json` prints it.
    var value: CeleryValue {
        .map([
            "queue": .string(queue),
            "task": group.task.map { .string($0) } ?? .null,
            "reason": .string(group.reason),
            "error": .string(group.line),
            "messages": .int(group.count),
            "oldest": Self.timeText(group.oldest).map { .string($0) } ?? .null,
            "newest": Self.timeText(group.newest).map { .string($0) } ?? .null,
        ])
    }

    /// Formats a Unix time in UTC, to the second.
    static func timeText(_ seconds: Double?) -> String? {
        seconds.map { Timestamp(microsecondsSince1970: Int64($0) * 1_000_000).iso }
    }
}

extension DeadMessage {
    /// All fields of the message, as `--json` and `chard dead show` print them.
    var value: CeleryValue {
        .map([
            "id": taskID.map { .string($0) } ?? .null,
            "task": task.map { .string($0) } ?? .null,
            "queue": .string(queue),
            "source": .string(source),
            "reason": .string(reason),
            "error": error.map { .string($0) } ?? .null,
            "died": DeadCause.timeText(time).map { .string($0) } ?? .null,
            "worker": worker.map { .string($0) } ?? .null,
            "args": arguments.map { .array($0.args) } ?? .null,
            "kwargs": arguments.map { .map($0.kwargs) } ?? .null,
            "arguments_problem": argumentsProblem.map { .string($0) } ?? .null,
            "retries": .int(retries),
            "requeues": .int(requeues),
            "bytes": .int(size),
        ])
    }
}
