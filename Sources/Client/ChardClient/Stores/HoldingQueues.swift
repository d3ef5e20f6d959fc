import ChardAMQP

/// The broker's queues for parked messages; `WaitingRooms` describes them.
package protocol HoldingQueues: Sendable {
    /// Publishes copies of messages to the holding queues that their routing keys name.
    ///
    /// - Returns: The messages that the broker did not accept.
    func put(_ messages: [(AMQPMessage, QueueSettings)]) async throws -> [(index: Int, error: AMQPError)]

    /// Moves the first message of a line to the turn queue. Messages of other lines before it go back to their queue.
    ///
    /// - Returns: Whether there was one.
    func call(_ line: FlowLine, from room: Int, of queue: QueueSettings, token: String) async throws(AMQPError) -> Bool

    /// Moves some messages back to their queue, in order, and returns how many.
    func empty(_ room: Int, of queue: String) async throws(AMQPError) -> Int

    /// Deletes the messages of a holding queue or a turn queue.
    ///
    /// - Parameter line: Deletes only the messages of this line, and moves the others back to `queue`.
    /// - Returns: The number of deleted messages, and the slots that were reserved for them.
    func discard(
        from source: String,
        of queue: String,
        only line: FlowLine?
    ) async throws(AMQPError) -> (count: Int, turns: [ParkedMessage.Turn])

    /// How many holding queues a queue has, and which of them have messages.
    func survey(_ queue: String) async throws(AMQPError) -> (count: Int, filled: [Int])

    /// Whether any worker consumes the turn queue.
    func isConsumed(_ queue: String) async throws(AMQPError) -> Bool

    func close()
}
