import CeleryProtocol
import ChardIO
import Synchronization

/// Retries failed requests to servers, with backoff. It never repeats a final error (see `ErrorKind`).
struct Retrier: Sendable {
    /// How a series of attempts has ended.
    enum End: Sendable {
        case done
        /// The broker has requeued the message meanwhile.
        case requeued
        /// Another attempt would fail too.
        case failed(any Error)
    }

    /// How often `briefly` calls its body.
    private static let briefAttempts = 6

    let pool: WorkerPool
    let troubles: FailureTracker

    /// Like `attempt`, for a step that the message can end without. A final error is logged, and the step is skipped.
    ///
    /// - Returns: False if the broker has requeued the message meanwhile.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ operation: String,
        hasSlot: Bool = true,
        publishes: Bool = false,
        _ body: @Sendable () async throws -> Void
    ) async -> Bool {
        await untilDone(delivery, isOnlyCopy, operation, hasSlot: hasSlot, publishes: publishes) { _ in
            try await body()
        }
    }

    /// The same, but passes `body` whether an earlier attempt has failed.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ operation: String,
        hasSlot: Bool = true,
        publishes: Bool = false,
        _ body: @Sendable (_ isRepeat: Bool) async throws -> Void
    ) async -> Bool {
        switch await attempt(delivery, isOnlyCopy, operation, hasSlot: hasSlot, publishes: publishes, body) {
        case .done: return true
        case .requeued: return false
        case .failed(let error):
            troubles.noteFinal(operation, error)
            return true
        }
    }

    /// Retries `body` until it succeeds or throws a final error, and passes it whether an earlier attempt has failed.
    ///
    /// An error that needs an operator may last for hours, so the message frees its slot meanwhile.
    ///
    /// - Parameters:
    ///   - isOnlyCopy: Whether only this worker has the message, so that the attempts continue after a lost connection.
    ///   - operation: What `body` does, for the log.
    ///   - publishes: Whether `body` waits for a confirm, so that an alarm of the broker frees the slot at once.
    func attempt(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ operation: String,
        hasSlot: Bool = true,
        publishes: Bool = false,
        _ body: @Sendable (_ isRepeat: Bool) async throws -> Void
    ) async -> End {
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        var isRepeat = false
        let loan = SlotLoan(of: delivery, hasSlot: hasSlot, in: pool)
        // A kill loses what only this worker has, so such messages must not pile up.
        let lendsInAlarm = publishes && delivery.mayLendSlot && !isOnlyCopy
        let observer = lendsInAlarm ? pool.alarm.addObserver { if $0 { loan.begin() } } : nil
        defer {
            if let observer { pool.alarm.removeObserver(observer) }
            loan.end()
        }
        while true {
            do {
                try await body(isRepeat)
                return .done
            } catch {
                let kind = ErrorKind(error)
                if kind == .final { return .failed(error) }
                troubles.note(operation, error)
                if hasSlot, delivery.hasSlot, kind.needsOperator { loan.begin() }
            }
            isRepeat = true
            guard delivery.isCurrent || isOnlyCopy else { return .requeued }
            await backoff.sleep(pool.clock)
        }
    }

    /// Retries `body` for a few seconds, or until `stops` returns true. It is for the cleanup of data that expires by
    /// itself after a longer outage.
    func briefly(
        _ operation: String,
        until stops: @Sendable () -> Bool = { false },
        _ body: @Sendable () async throws -> Void
    ) async {
        var backoff = Backoff(from: .milliseconds(100), to: .seconds(1))
        for _ in 0..<Self.briefAttempts {
            do {
                return try await body()
            } catch {
                if ErrorKind(error) == .final { return troubles.noteFinal(operation, error) }
                troubles.note(operation, error, isBypassed: true)
            }
            if stops() { return }
            await backoff.sleep(pool.clock)
        }
    }
}

extension RunnerPool {
    /// Shields `body` from the run's cancellation, which would make every wait return at once.
    @discardableResult
    func uncancelled<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: self) { await body() }.value
    }
}
