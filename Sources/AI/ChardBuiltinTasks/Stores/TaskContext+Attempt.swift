import CeleryWorker
import ChardAIClients
import ChardHTTP
import ChardInference
import ChardTenantStore

/// An error after which the same call may succeed without anybody changing it.
protocol RetriableError: Error {
    var isRetriable: Bool { get }
    /// When, if the server says so.
    var retryAfter: Duration? { get }
}

extension RetriableError {
    var retryAfter: Duration? { nil }
}

extension TenantError: RetriableError {}
extension VectorError: RetriableError {}
extension InferenceError: RetriableError {
    var retryAfter: Duration? {
        if case .unavailable(_, _, let delay) = self { delay.map { min($0, .seconds(3600)) } } else { nil }
    }
}

extension TaskContext {
    /// Runs a body that asks servers. While a store or a model is unavailable, the task waits in the broker. What else
    /// may succeed later becomes a retry by the policy of the task's queue; everything else is the task's failure.
    ///
    /// - Parameters:
    ///   - isIdempotent: Whether the whole task may start again even if its options allow no retries.
    ///   - body: It must be safe to repeat.
    package func attempt<Value>(isIdempotent: Bool = true, _ body: () async throws -> Value) async throws -> Value {
        let availability = celery.awaitedServers as? ServerAvailability
        let mayLeave = isIdempotent || allowsRetries
        let (now, times) = (ContinuousClock.now, timesToKeepSlot(atMost: availability?.patience ?? .zero))
        let mostForModel = mayLeave ? nil : timesToKeepSlot(atMost: availability?.modelPatience ?? .zero).most
        // A built-in task has waited for its first turn before it started, or shares its call with other tasks.
        let caller = serverCaller(mayLeave: !isIdempotent)
        while true {
            do {
                return try await ServerCalls.$caller.withValue(caller) { try await body() }
            } catch let busy as ServerBusy {
                if let retry = retry(forTurnAfter: busy) { throw retry }
            } catch {
                guard let availability, let outage = availability.outage(behind: error) else {
                    guard let error = error as? any RetriableError, error.isRetriable else { throw error }
                    throw retry(after: error.retryAfter, cause: error)
                }
                // The server has gone down twice during this task's calls, so the task must not repeat them for ever.
                if outage.mayBeCausedByCall, message.awaitedServer == outage.server { throw retry(cause: outage.cause) }

                // Slow is not dead, and a task that cannot leave its slot would fail.
                var time = outage.mayBeSlow && !mayLeave ? times.most : times.usual
                if outage.isOfModel, let mostForModel { time = mostForModel }
                var left = ContinuousClock.now.duration(to: now + time)
                // Patience counts from the start of an outage, so that not every task keeps its slot for that long.
                if mayLeave, let known = error as? ServerOutage {
                    left = min(left, availability.patience - known.duration)
                }
                guard left > .zero else {
                    guard mayLeave else { throw outage.cause }
                    let delay = availability.delay(after: outage)
                    noteWait(for: outage.server, lasting: delay)
                    throw retry(whenAvailable: availability.awaitedName(of: outage), after: delay, cause: outage.cause)
                }
                try await wait(for: outage.server, lasting: min(left, .milliseconds(200)))
            }
        }
    }

    /// For a built-in task, which inserts once.
    func insertRecord(of rows: [NewTenantRow]) -> InsertRecord {
        InsertRecord(of: rows, task: id, original: originalID, mayHaveRun: mayHaveRun)
    }

    /// Separates the cached responses of tenants and clients.
    package var cacheOwner: String { KeyScope(ownerOf: message).prefix }
}
