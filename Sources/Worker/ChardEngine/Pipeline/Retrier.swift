import CeleryProtocol
import ChardIO
import Synchronization

/// Retries failed requests to servers, with backoff.
struct Retrier: Sendable {
    let pool: WorkerPool
    let troubles: FailureTracker

    /// Retries `body` until it succeeds. Returns false if the delivery went back to the broker meanwhile, unless `isOnlyCopy` says
    /// that only this worker has the message.
    ///
    /// An error that needs an operator may last for hours, so the message frees its slot meanwhile.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ what: String,
        hasSlot: Bool = true,
        _ body: @Sendable () async throws -> Void
    ) async -> Bool {
        await untilDone(delivery, isOnlyCopy, what, hasSlot: hasSlot) { _ in try await body() }
    }

    /// As above. `body` learns whether it is a retry.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ what: String,
        hasSlot: Bool = true,
        _ body: @Sendable (_ isRepeat: Bool) async throws -> Void
    ) async -> Bool {
        var delays = Backoff(from: .milliseconds(200), to: .seconds(10))
        var isRepeat = false
        var isSlotLent = false
        defer { if isSlotLent { takeBackSlot(of: delivery) } }
        while true {
            do {
                try await body(isRepeat)
                return true
            } catch {
                troubles.note(what, error)
                if hasSlot, delivery.hasSlot, !isSlotLent, ErrorKind(error).needsOperator {
                    isSlotLent = true
                    lendSlot(of: delivery)
                }
            }
            isRepeat = true
            guard delivery.isCurrent || isOnlyCopy else { return false }
            await delays.sleep(pool.clock)
        }
    }

    /// Repeats `body` for a few seconds. It is for cleanup, which expires by itself after a longer outage.
    func briefly(
        _ what: String,
        until stops: @Sendable () -> Bool = { false },
        _ body: @Sendable () async throws -> Void
    ) async {
        var delays = Backoff(from: .milliseconds(100), to: .seconds(1))
        for _ in 0..<6 {
            do {
                return try await body()
            } catch {
                troubles.note(what, error, isBypassed: true)
            }
            if stops() { return }
            await delays.sleep(pool.clock)
        }
    }

    private func lendSlot(of delivery: Delivery) {
        pool.runners.finished(lane: delivery.lane.index)
        pool.keeps(1, delivery.lane)
    }

    private func takeBackSlot(of delivery: Delivery) {
        pool.runners.resumed(lane: delivery.lane.index)
        pool.keeps(-1, delivery.lane)
    }
}

extension RunnerPool {
    /// Shields `body` from the run's cancellation, which would make every wait return at once.
    @discardableResult
    func uncancelled<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: self) { await body() }.value
    }
}
