import CeleryWorker
import ChardDeadLetters

/// Dead letters of one cause in one queue.
struct DeadCause {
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
                Self.moment(cause.group.newest) ?? "-",
                String(cause.group.line.prefix(120))
            )
        }
        return table
    }

    var value: CeleryValue {
        .map([
            "queue": .string(queue), "task": group.task.map { .string($0) } ?? .null, "reason": .string(group.reason),
            "error": .string(group.line), "messages": .int(group.count),
            "oldest": Self.moment(group.oldest).map { .string($0) } ?? .null,
            "newest": Self.moment(group.newest).map { .string($0) } ?? .null,
        ])
    }

    /// In UTC, to the second.
    static func moment(_ seconds: Double?) -> String? {
        seconds.map { Timestamp(microsecondsSince1970: Int64($0) * 1_000_000).iso }
    }
}

extension DeadMessage {
    /// All its fields, for the output.
    var value: CeleryValue {
        .map([
            "id": taskID.map { .string($0) } ?? .null, "task": task.map { .string($0) } ?? .null,
            "queue": .string(queue), "source": .string(source), "reason": .string(reason),
            "error": error.map { .string($0) } ?? .null,
            "died": DeadCause.moment(time).map { .string($0) } ?? .null, "worker": worker.map { .string($0) } ?? .null,
            "args": arguments.map { .array($0.args) } ?? .null, "kwargs": arguments.map { .map($0.kwargs) } ?? .null,
            "arguments_problem": argumentsProblem.map { .string($0) } ?? .null,
            "retries": .int(retries), "requeues": .int(requeues), "bytes": .int(size),
        ])
    }
}
