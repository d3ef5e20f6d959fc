import CeleryProtocol

extension Celery {
    /// Sends a task whose body is already encoded.
    ///
    /// - Parameters:
    ///   - draft: Describes the task for its `task-sent` event, and for the claim of a unique task.
    ///   - mayBeDuplicate: False if the draft lacks the task's arguments, or if a workflow follows the task.
    ///   - encode: Makes the message with the given headers.
    /// - Returns: The task's ID, or that of the duplicate which is waiting or running.
    package func resend(
        _ draft: TaskMessage.Draft,
        to queue: String,
        mayBeDuplicate: Bool,
        encode: (_ headers: CeleryMap) throws -> BrokerMessage
    ) async throws -> String {
        func send(_ drafts: [TaskMessage.Draft], to queues: [String]) async throws {
            try await publish(try drafts.map { try encode($0.headers) })
            await announce(drafts, queues: queues)
        }
        guard mayBeDuplicate else {
            try await send([draft], to: [queue])
            return draft.id
        }
        return try await sendUnique([draft], to: [queue], send)[0]
    }
}
