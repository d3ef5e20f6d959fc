import ChardClient
import ChardState
import Synchronization

/// The shared state in memory, for tests: sessions, agent states, model weights and metrics.
package final class MemoryState: StateStorage {
    /// A stored document, or a model's weights.
    struct Entry {
        var version: Int
        var data: [UInt8]
        /// When the entry expires, in microseconds since 1970.
        var expiry: Int64?
    }

    struct Contents {
        var entries: [String: Entry] = [:]
        /// The log of tasks' writes to each document, by the document's key.
        var logs: [String: MemoryWriteLog] = [:]
        var counters: [MetricName: Int] = [:]
        /// The highest version so far. A new entry starts above it, so a deleted entry's versions never return.
        var lastVersion = 0
        /// The time of the current request, in microseconds since 1970.
        var now: Int64 = 0
        /// The changes to announce when the current request ends.
        var changes: [StateChange] = []

        /// The entry with this key, unless it has expired.
        subscript(key: String) -> Entry? {
            guard let entry = entries[key], (entry.expiry ?? .max) > now else { return nil }
            return entry
        }

        /// Returns when a time to live ends. Very long ones are capped, so that the sum cannot overflow.
        func expiry(after ttl: Duration?) -> Int64? { ttl.map { now + Int64(min($0 / .microseconds(1), 1e18)) } }

        /// Creates or replaces an entry, and returns its new version.
        mutating func write(_ kind: StateKind, _ name: String, key: String, _ data: [UInt8], ttl: Duration?) -> Int {
            let oldVersion = self[key]?.version
            let version = (oldVersion ?? lastVersion) + 1
            lastVersion = max(lastVersion, version)
            entries[key] = Entry(version: version, data: data, expiry: expiry(after: ttl))
            changes.append(
                StateChange(kind: kind, name: name, change: oldVersion == nil ? .created : .updated, version: version)
            )
            return version
        }

        /// Deletes an entry, and returns whether it existed.
        mutating func delete(_ kind: StateKind, _ name: String, key: String) -> Bool {
            guard let entry = self[key] else { return false }
            entries[key] = nil
            changes.append(StateChange(kind: kind, name: name, change: .deleted, version: entry.version))
            return true
        }
    }

    private struct Watcher {
        var kind: StateKind
        /// The name to watch, or nil for all names of the kind.
        var name: String?
        var continuation: AsyncStream<StateWatch.Event>.Continuation

        func wants(_ change: StateChange) -> Bool {
            kind == change.kind && (name == nil || name == change.name)
        }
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

    /// Runs a request under the lock, and then announces its changes to the watchers.
    func perform<Value: Sendable>(_ request: (inout Contents) -> Value) -> Value {
        contents.withLock { contents in
            contents.now = clock.wallTime
            let value = request(&contents)

            for change in contents.changes {
                for watcher in watchers.withLock({ $0 }) where watcher.wants(change) {
                    watcher.continuation.yield(.changed(change))
                }
            }
            contents.changes = []
            return value
        }
    }
}

/// The model weights of a ``MemoryState``.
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
        guard let entry = state.perform({ $0[key] }) else { return nil }
        let info = ModelWeights.Info(model: model, version: entry.version, bytes: entry.data.count)
        return ModelWeights(info: info, data: entry.data)
    }

    func info(_ model: String) throws(StateError) -> ModelWeights.Info? { try load(model)?.info }

    func delete(_ model: String) throws(StateError) -> Bool {
        let key = try StateKind.model.key(model)
        return state.perform { $0.delete(.model, model, key: key) }
    }
}

/// The metrics of a ``MemoryState``. All increments count for one node, named `test`.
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
