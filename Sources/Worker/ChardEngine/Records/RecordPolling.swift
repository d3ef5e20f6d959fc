import ChardIO

extension EngineClock {
    /// Repeats a lookup in a message's record until it returns a value, because another run is about to change it.
    ///
    /// - Parameter lookUp: Gets whether `limit` has passed or the task is cancelled, and must then return a value.
    func pollRecord<Value>(
        atMost limit: Duration?,
        _ lookUp: (_ isOverdue: Bool) async throws -> Value?
    ) async rethrows -> Value {
        let deadline = limit.map { now.advanced(by: $0) } ?? .distantFuture
        while true {
            if let value = try await lookUp(now >= deadline || Task.isCancelled) { return value }
            try? await sleep(for: .milliseconds(20))
        }
    }
}
