import CeleryWorker
import OrderedCollections

/// `chard inspect stack`: prints the stacks of running tasks as Python prints tracebacks.
enum StackInspection {
    private static let minTimeout = Duration.seconds(3)
    /// The reply that is shown for a Celery worker.
    private static let unsupported = CeleryValue.map([
        "error": "this is a Celery worker; only Chard's workers report stacks"
    ])

    /// Asks the workers for their stacks. It first finds out which are Chard's, because Celery's log an unknown command
    /// as an error.
    static func ask(
        _ control: ControlClient,
        _ arguments: CeleryMap,
        _ options: ControlClient.Options
    ) async throws -> [ControlClient.Reply] {
        var workers = try await control.broadcast("stats", options)
        // Chard replies with an error if `control.allow` does not list the command.
        let chardNodes = Set(workers.filter { $0.value["chard"] != nil || $0.value["error"] != nil }.map(\.node))

        var replies: [ControlClient.Reply] = []
        if !chardNodes.isEmpty {
            let timeout = max(options.timeout ?? .zero, minTimeout)
            replies = try await control.broadcast(
                "stack",
                arguments: arguments,
                .init(to: chardNodes.sorted(), timeout: timeout)
            )
        }

        for index in workers.indices {
            let node = workers[index].node
            let reply = replies.first { $0.node == node }?.value ?? ["error": "no reply within the timeout"]
            workers[index].value = chardNodes.contains(node) ? readable(reply) : unsupported
        }
        return workers
    }

    /// Returns a reply with its frames decrypted, or with a clearer error for an older worker.
    private static func readable(_ reply: CeleryValue) -> CeleryValue {
        if let error = reply["error"]?.stringValue, error.hasPrefix("KeyError") {
            return ["error": "this worker runs an older release of Chard, which does not report stacks"]
        }
        guard let entries = reply.arrayValue else { return reply }
        return .array(entries.map(decrypted))
    }

    /// Returns the entry of one task with its encrypted fields replaced.
    private static func decrypted(_ entry: CeleryValue) -> CeleryValue {
        let fields = entry.mapValue ?? [:]
        return .map(fields.merging(TaskStack(reply: entry).fields()) { _, plain in plain })
    }

    /// The text below a worker's name. An empty reply and an error look as they do for other commands.
    static func text(of reply: CeleryValue) -> CeleryValue {
        guard let entries = reply.arrayValue, !entries.isEmpty else { return reply }
        let texts = entries.map { entry in
            let stack = TaskStack(reply: entry)
            let label = "\(entry["name"]?.stringValue ?? "?")[\(entry["id"]?.stringValue ?? "?")]"
            let time = entry["runtime"]?.doubleValue.map { ", running for \($0) s" } ?? ""
            let order = stack.frames.isEmpty ? "" : " (most recent call last)"
            let title = "\(label)\(time)\(order):\n"
            return String((title + stack.textWithNote).dropLast())
        }
        return .string(texts.joined(separator: "\n\n"))
    }
}
