import Synchronization

/// Changes to the ledger that a request could not make while Redis was unavailable. Each must be safe to repeat.
final class Repairs: Sendable {
    typealias Repair = @Sendable () async throws -> Void

    /// Further repairs are dropped. The first ones of an outage matter most, because only their commands were already
    /// sent.
    private static let limit = 10_000

    private let pending = Mutex<[Repair]>([])

    func add(_ repair: @escaping Repair) {
        pending.withLock { repairs in
            if repairs.count < Self.limit { repairs.append(repair) }
        }
    }

    /// Runs the repairs in order. The first one that fails, and all later ones, stay for the next call.
    func attempt() async {
        var completed = 0
        for repair in pending.withLock({ $0 }) {
            do {
                try await repair()
            } catch {
                break
            }
            completed += 1
        }
        pending.withLock { $0.removeFirst(completed) }
    }
}
