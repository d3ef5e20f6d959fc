public import CeleryWorker
import ChardMemory

/// A task that was sent to a ``TestWorker``, and has not run yet.
public struct SentTask: Sendable {
    public let message: TaskMessage
    /// The queue that the task was routed to.
    public let queue: String
    /// How long the task was to wait: its countdown, or the delay before a retry.
    public let delay: Duration

    init?(_ entry: MemoryQueues.Entry) {
        guard let task = entry.task else { return nil }
        message = task
        queue = entry.queue
        delay = entry.delay
    }

    public var id: String { message.id }
    /// The task's name.
    public var name: String { message.task }

    /// Decodes the task with its arguments.
    ///
    /// - Throws: `ArgumentError` if the arguments are not those of a `Task`.
    public func task<Task: CeleryTask>(as type: Task.Type = Task.self) throws -> Task {
        try ArgumentsDecoder.decode(type, from: message.body, taskName: name, style: Task.parameterStyle)
    }
}
