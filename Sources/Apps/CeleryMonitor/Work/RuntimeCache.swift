import ChardHistory
import ChardMonitorModel

/// The earlier run times of the names whose tasks are running, so that the rules need not read them every time.
struct RuntimeCache: Sendable {
    private static let lifetimeSeconds = 15.0
    /// The usual run times are those of the last day, which is read in steps of an hour.
    private static let windowSeconds = 86_400.0
    private static let stepSeconds = 3600.0

    /// The totals of each name's runs in the last day.
    private(set) var usual: [String: SeriesBucket] = [:]
    /// The seconds of each name's longest successful run.
    private(set) var longest: [String: Double] = [:]
    /// The names that `usual` was read for.
    private var names: Set<String> = []
    /// When `longest` was read, in seconds since 1970.
    private var loadedAt = -Double.infinity

    /// Whether the cache is good enough for these names.
    func covers(_ names: Set<String>, now: Double) -> Bool {
        names.isEmpty || (isFresh(now: now) && names.isSubset(of: self.names))
    }

    /// Reads the usual run times of these names. The longest runs are of all names, so they are kept while fresh.
    func reloaded(for names: Set<String>, from history: History, now: Double) async throws -> RuntimeCache {
        let from = now - Self.windowSeconds
        let totals = try await history.totals(only: Array(names), from: from, to: now + 1, step: Self.stepSeconds)

        var cache = self
        cache.names = names
        cache.usual = Dictionary(totals.map { ($0.name, $0.bucket) }) { _, last in last }
        if !isFresh(now: now) {
            cache.longest = try await history.longestRuns()
            cache.loadedAt = now
        }
        return cache
    }

    private func isFresh(now: Double) -> Bool { now - loadedAt < Self.lifetimeSeconds }
}
