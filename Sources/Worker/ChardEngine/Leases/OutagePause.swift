import ChardIO
import Synchronization

/// Keeps a search for expired leases from finding any for one lease's time after an outage of Redis. Nobody could renew
/// during that outage, so every lease would seem to have expired.
final class OutagePause: Sendable {
    private let lease: Duration
    private let clock: any EngineClock
    private let end: Mutex<MonotonicTime>

    /// - Parameter isPaused: Whether to begin with a pause.
    init(lease: Duration, clock: any EngineClock, isPaused: Bool = false) {
        self.lease = lease
        self.clock = clock
        end = Mutex(clock.now.advanced(by: isPaused ? lease : .zero))
    }

    /// Returns what `request` has found, or nothing during a pause.
    func search<Entry>(_ request: () async throws -> [Entry]) async throws -> [Entry] {
        let start = clock.now
        do {
            let entries = try await request()
            // A client waits for an unavailable Redis, so a slow reply is a sign of an outage too.
            if clock.now > start.advanced(by: min(lease / 4, .seconds(1))) { begin() }
            return clock.now >= end.withLock(\.self) ? entries : []
        } catch {
            begin()
            throw error
        }
    }

    func begin() { end.withLock { $0 = clock.now.advanced(by: lease) } }
}
