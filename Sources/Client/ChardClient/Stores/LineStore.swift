/// Records which line has which holding queue, so that every worker finds the parked tasks.
package protocol LineStore: Sendable {
    /// The number of the holding queue for a line, which is assigned if the line has none.
    func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int
    /// The number of the holding queue for a line with a key. Nil if the line has none, and the queue has too many
    /// lines.
    ///
    /// - Parameter usesReserve: Whether the limit is `HoldLimits.holdingQueuesWithReserve`.
    func holdingQueueIfFree(of line: FlowLine, in queue: String, usesReserve: Bool) async throws -> Int?
    /// Records that a message of the line was parked. Assigns the holding queue again if the line was closed meanwhile.
    ///
    /// - Parameter isHeld: Whether a worker holds the message, which may return to that queue. The line then stays
    ///   open.
    func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws
    /// Records that the line was found empty. Returns whether the line is now closed.
    func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool
    /// The queues that have had parked messages.
    func queuesWithParkedTasks() async throws -> [String]
    /// Returns a page of a queue's open lines.
    ///
    /// - Parameter cursor: Pass 0 for the first page. It is 0 again after the last page.
    func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)]
}
