import CeleryProtocol
import ChardIO
import Synchronization

/// Repeats what a server refuses, until it is done.
struct Retrier: Sendable {
    let pool: WorkerPool
    let troubles: Troubles

    /// Repeats `body` until it has not thrown. False when the delivery went back to the broker before; with
    /// `isOnlyCopy` nobody else has the message, and it goes on.
    ///
    /// What somebody must mend first may take hours: the message keeps no slot meanwhile that others need.
    func untilDone(
        _ delivery: Delivery,
        _ isOnlyCopy: Bool,
        _ what: String,
        hasSlot: Bool = true,
        _ body: @Sendable () async throws -> Void
    ) async -> Bool {
        await untilDone(delivery, isOnlyCopy, what, hasSlot: hasSlot) { _ in try await body() }
    }

    /// As above; `body` is told whether it is repeated.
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
                if hasSlot, !isSlotLent, ErrorKind(error).isMending {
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
    /// Runs what must not end early when the run is cancelled: waits in a cancelled Swift task return at once.
    @discardableResult
    func uncancelled<Value: Sendable>(_ body: @escaping @Sendable () async -> Value) async -> Value {
        await Task(executorPreference: self) { await body() }.value
    }
}
