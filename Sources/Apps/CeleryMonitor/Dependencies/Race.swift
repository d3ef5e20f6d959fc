import ChardIO
import ChardMonitorModel

/// The error of `within(_:_:)` when its limit has passed.
struct NoResponse: Error, CustomStringConvertible {
    var limit: Duration

    var description: String { "no response within \(Format.duration(limit.totalSeconds))" }
}

/// Runs `body` until it ends or `abort` throws.
///
/// Unlike a task group, it does not wait for the loser, because a call to a frozen server may ignore cancellation.
func race<Value: Sendable>(
    _ body: @escaping @Sendable () async throws -> Value,
    against abort: @escaping @Sendable () async throws -> Void
) async throws -> Value {
    let (results, continuation) = AsyncThrowingStream.makeStream(of: Value.self)
    let work = Task {
        do {
            continuation.yield(try await body())
        } catch {
            continuation.finish(throwing: error)
        }
    }
    let watch = Task {
        do {
            try await abort()
        } catch {
            continuation.finish(throwing: error)
        }
    }
    defer {
        work.cancel()
        watch.cancel()
    }
    for try await value in results { return value }
    throw CancellationError()
}

/// Runs `body` with a timeout that holds even if `body` ignores cancellation.
///
/// - Throws: `NoResponse` after `limit`.
package func within<Value: Sendable>(
    _ limit: Duration,
    _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await race(body) {
        try await Task.sleep(for: limit)
        throw NoResponse(limit: limit)
    }
}
