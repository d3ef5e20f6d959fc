/// Records which line has which holding queue, so that every worker finds the parked tasks.
package protocol LineStore: Sendable {
    /// The number of the holding queue for a line, which is assigned if the line has none.
    func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int
    /// The holding queue has a message of the line. Assigns it again if it was closed meanwhile.
    ///
    /// - Parameter isHeld: Whether a worker holds the message, which would return there. The line then stays open.
    func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) async throws
    /// The line was empty. Returns whether it is now closed.
    func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) async throws -> Bool
    /// The queues that have had parked messages.
    func queuesWithParkedTasks() async throws -> [String]
    /// - Parameter cursor: 0 at the start, and again after the last page.
    func lines(
        of queue: String,
        from cursor: inout Int,
        count: Int
    ) async throws -> [(line: FlowLine, holdingQueue: Int)]
}
