import ChardClient
import ChardState
import Synchronization

/// Shared state in memory.
package final class MemoryState: StateStorage {
    struct Entry {
        var version: Int
        var data: [UInt8]
        /// In microseconds since 1970.
        var expiry: Int64?
    }

    struct Contents {
        var entries: [String: Entry] = [:]
        var logs: [String: MemoryDocuments.WriteLog] = [:]
        var counters: [MetricName: Int] = [:]
        var lastVersion = 0
        var now: Int64 = 0
        /// Announced when the current request ends.
        var changes: [StateChange] = []

        subscript(key: String) -> Entry? { entries[key].flatMap { $0.expiry ?? .max > now ? $0 : nil } }

        func expiry(after ttl: Duration?) -> Int64? { ttl.map { now + Int64(min($0 / .microseconds(1), 1e18)) } }

        mutating func write(_ kind: StateKind, _ name: String, key: String, _ data: [UInt8], ttl: Duration?) -> Int {
            let old = self[key]?.version
            let version = (old ?? lastVersion) + 1
            lastVersion = max(lastVersion, version)
            entries[key] = Entry(version: version, data: data, expiry: expiry(after: ttl))
            changes.append(
                StateChange(kind: kind, name: name, change: old == nil ? .created : .updated, version: version)
            )
            return version
        }

        mutating func delete(_ kind: StateKind, _ name: String, key: String) -> Bool {
            guard let entry = self[key] else { return false }
            entries[key] = nil
            changes.append(StateChange(kind: kind, name: name, change: .deleted, version: entry.version))
            return true
        }
    }

    private struct Watcher {
        var kind: StateKind
        var name: String?
        var continuation: AsyncStream<StateWatch.Event>.Continuation
    }

    private let clock: any EngineClock
    private let sessionTTL: Duration?
    private let contents = Mutex(Contents())
    private let watchers = Mutex<[Watcher]>([])

    package init(clock: any EngineClock, sessionTTL: Duration?) {
        self.clock = clock
        self.sessionTTL = sessionTTL
    }

    package func documents(_ kind: StateKind) -> any DocumentStorage {
        MemoryDocuments(state: self, kind: kind, standardTTL: kind == .session ? sessionTTL : nil)
    }

    package var weights: any WeightStorage { MemoryWeights(state: self) }
    package var counters: any MetricStorage { MemoryCounters(state: self) }

    package func watch(_ kind: StateKind, _ name: String?) throws(StateError) -> StateWatch {
        if let name { _ = try kind.key(name) }
        let (events, continuation) = AsyncStream.makeStream(of: StateWatch.Event.self)
        watchers.withLock { $0.append(Watcher(kind: kind, name: name, continuation: continuation)) }
        return StateWatch(events: events, continuation: continuation)
    }

    func perform<Value: Sendable>(_ request: (inout Contents) -> Value) -> Value {
        contents.withLock { contents in
            contents.now = clock.wallTime
            let value = request(&contents)
            for change in contents.changes {
                for watcher in watchers.withLock({ $0 })
                where watcher.kind == change.kind && (watcher.name ?? change.name) == change.name {
                    watcher.continuation.yield(.changed(change))
                }
            }
            contents.changes = []
            return value
        }
    }
}

private struct MemoryWeights: WeightStorage {
    let state: MemoryState

    func store(_ model: String, _ weights: [UInt8], ttl: Duration?) throws(StateError) -> ModelWeights.Info {
        let key = try StateKind.model.key(model)
        let limit = StateOptions().maxModelBytes
        guard weights.count <= limit else { throw .tooLarge(key: key, bytes: weights.count, limit: limit) }
        let version = state.perform { $0.write(.model, model, key: key, weights, ttl: ttl) }
        return ModelWeights.Info(model: model, version: version, bytes: weights.count)
    }

    func load(_ model: String) throws(StateError) -> ModelWeights? {
        let key = try StateKind.model.key(model)
        return state.perform { $0[key] }.map {
            ModelWeights(
                info: ModelWeights.Info(model: model, version: $0.version, bytes: $0.data.count),
                data: $0.data
            )
        }
    }

    func info(_ model: String) throws(StateError) -> ModelWeights.Info? { try load(model)?.info }

    func delete(_ model: String) throws(StateError) -> Bool {
        let key = try StateKind.model.key(model)
        return state.perform { $0.delete(.model, model, key: key) }
    }
}

private struct MemoryCounters: MetricStorage {
    let state: MemoryState

    func increment(service: String, metric: String, by amount: Int) throws(StateError) {
        let name = try MetricName(service: service, metric: metric)
        state.perform { contents in
            contents.counters[name, default: 0] &+= amount
            contents.changes.append(StateChange(kind: .metric, name: name.description, change: .counted, version: 0))
        }
    }

    func flush() {}

    func read(_ name: MetricName) -> MetricReading {
        let total = state.perform { $0.counters[name] }
        return MetricReading(total: total ?? 0, nodes: total.map { ["test": $0] } ?? [:])
    }

    func delete(_ name: MetricName) -> Bool {
        state.perform { contents in
            guard contents.counters.removeValue(forKey: name) != nil else { return false }
            contents.changes.append(StateChange(kind: .metric, name: name.description, change: .deleted, version: 0))
            return true
        }
    }
}
