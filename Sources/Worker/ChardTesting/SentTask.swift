public import CeleryWorker
import ChardMemory

/// A task that was sent.
public struct SentTask: Sendable {
    public let message: TaskMessage
    /// The queue that it went to.
    public let queue: String
    /// How long it was to wait: a countdown, or the pause before a retry.
    public let delay: Duration

    init?(_ waiting: MemoryQueues.Entry) {
        guard let task = waiting.task else { return nil }
        message = task
        queue = waiting.queue
        delay = waiting.delay
    }

    public var id: String { message.id }
    /// The task's name.
    public var name: String { message.task }

    /// The task with its arguments.
    ///
    /// - Throws: `ArgumentError` when they are not those of a `Task`.
    public func task<Task: CeleryTask>(as type: Task.Type = Task.self) throws -> Task {
        try ArgumentsDecoder.decode(type, from: message.body, taskName: name, style: Task.parameterStyle)
    }
}
