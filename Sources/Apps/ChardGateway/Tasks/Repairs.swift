import Synchronization

/// Changes to the ledger that a request could not make while Redis was unavailable. Each must be safe to repeat.
final class Repairs: Sendable {
    typealias Repair = @Sendable () async throws -> Void

    /// Later ones are dropped. The first of an outage matter most, because only their commands were already sent.
    private static let limit = 10_000

    private let pending = Mutex<[Repair]>([])

    func add(_ repair: @escaping Repair) { pending.withLock { if $0.count < Self.limit { $0.append(repair) } } }

    /// Makes the repairs, and keeps those from the first failure on for the next call.
    func attempt() async {
        var done = 0
        for repair in pending.withLock({ $0 }) {
            do { try await repair() } catch { break }
            done += 1
        }
        pending.withLock { $0.removeFirst(done) }
    }
}
