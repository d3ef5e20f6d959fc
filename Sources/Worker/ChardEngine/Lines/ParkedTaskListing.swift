import CeleryProtocol
import OrderedCollections
import Synchronization

/// Some of the tasks that this worker has parked, for `inspect`. A broker cannot list a queue without delivering it.
package final class ParkedTaskListing: Sendable {
    private struct Entry {
        var key: LineKey
        /// How many messages this worker had parked in the line before this one.
        var position: Int
        var info: CeleryValue
    }

    private struct State {
        /// The listed tasks by ID, oldest first.
        var entries: OrderedDictionary<String, Entry> = [:]
        /// How many messages this worker has parked in each line that has entries.
        var parkedCounts: [LineKey: Int] = [:]
    }

    private static let limit = 1000
    private let state = Mutex(State())

    /// The listed tasks, oldest first.
    package var all: [(id: String, info: CeleryValue)] { state.withLock { $0.entries.map { ($0.key, $0.value.info) } } }

    var lines: [LineKey] { state.withLock { Array(OrderedSet($0.entries.values.map(\.key))) } }

    /// Counts a parked task, and lists it if there is room.
    func add(_ id: String, to key: LineKey, info: () -> CeleryValue) {
        state.withLock { state in
            let hasRoom = state.entries.count < Self.limit
            guard let position = state.parkedCounts[key] ?? (hasRoom ? 0 : nil) else { return }
            state.parkedCounts[key] = position + 1
            if hasRoom { state.entries[id] = Entry(key: key, position: position, info: info()) }
        }
    }

    func remove(_ id: String) { state.withLock { _ = $0.entries.removeValue(forKey: id) } }

    /// Drops all but the newest `count` tasks of a line. Other workers and purges take messages too, so only as many as
    /// the holding queue has can be left.
    func keep(newest count: Int, of key: LineKey) {
        state.withLock { state in
            guard let parked = state.parkedCounts[key] else { return }
            state.entries.removeAll { $0.value.key == key && $0.value.position < parked - count }
            if count == 0 { state.parkedCounts[key] = nil }
        }
    }
}
