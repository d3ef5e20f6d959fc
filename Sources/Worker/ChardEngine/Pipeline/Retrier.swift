import CeleryProtocol
import ChardIO
import Synchronization

/// Retries failed requests to servers, with backoff.
struct Retrier: Sendable {
    /// How often `briefly` calls its body.
    private static let briefAttempts = 6

    let pool: WorkerPool
    let troubles: FailureTracker

    /// Retries `body` until it succeeds.
    ///
    /// An error that needs an operator may last for hours, so the message frees its slot meanwhile.
    ///
    /// - Parameters:
    ///   - isOnlyCopy: Whether only this worker has the message, so that the attempts continue after a lost connection.
    ///   - operation: What `body` does, for the log.
    /// - Returns: False if the broker has requeued the message meanwhile.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ operation: String,
        hasSlot: Bool = true,
        _ body: @Sendable () async throws -> Void
    ) async -> Bool {
        await untilDone(delivery, isOnlyCopy, operation, hasSlot: hasSlot) { _ in try await body() }
    }

    /// Retries `body` until it succeeds, and passes it whether an earlier attempt has failed.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ operation: String,
        hasSlot: Bool = true,
        _ body: @Sendable (_ isRepeat: Bool) async throws -> Void
    ) async -> Bool {
        var backoff = Backoff(from: .milliseconds(200), to: .seconds(10))
        var isRepeat = false
        var isSlotLent = false
        defer { if isSlotLent { reclaimSlot(of: delivery) } }
        while true {
            do {
                try await body(isRepeat)
                return true
            } catch {
                troubles.note(operation, error)
                if hasSlot, delivery.hasSlot, !isSlotLent, ErrorKind(error).needsOperator {
                    isSlotLent = true
                    lendSlot(of: delivery)
                }
            }
            isRepeat = true
            guard delivery.isCurrent || isOnlyCopy else { return false }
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
                troubles.note(operation, error, isBypassed: true)
            }
            if stops() { return }
            await backoff.sleep(pool.clock)
        }
    }

    private func lendSlot(of delivery: Delivery) {
        pool.runners.finished(lane: delivery.lane.index)
        pool.changeKeptCount(by: 1, in: delivery.lane)
    }

    private func reclaimSlot(of delivery: Delivery) {
        pool.runners.resumed(lane: delivery.lane.index)
        pool.changeKeptCount(by: -1, in: delivery.lane)
    }
}

extension RunnerPool {
    /// Shields `body` from the run's cancellation, which would make every wait return at once.
    @discardableResult
    func uncancelled<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: self) { await body() }.value
    }
}
