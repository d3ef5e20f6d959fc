import CeleryWorker

/// Runs `body`, and throws `CeleryError.timedOut` if it takes longer than `limit`.
///
/// Unlike `withTimeout`, it does not wait for `body` to notice its cancellation. Some calls to a frozen server never do.
func withDeadline<Value: Sendable>(
    _ limit: Duration,
    _ operation: String,
    clock: any EngineClock,
    _ body: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    let (outcomes, continuation) = AsyncThrowingStream<Value, any Error>.makeStream()
    let work = clock.spawn {
        do {
            continuation.yield(try await body())
        } catch {
            continuation.finish(throwing: error)
        }
    }
    let timer = Task(executorPreference: clock.executor) {
        try await clock.sleep(for: limit)
        continuation.finish(throwing: CeleryError.timedOut(operation))
    }
    defer {
        work.cancel()
        timer.cancel()
    }

    for try await value in outcomes { return value }
    throw CancellationError()
}
