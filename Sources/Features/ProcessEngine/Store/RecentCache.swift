import Synchronization

/// A cache of recently used values, bounded by their total size. Every operation takes constant time.
///
/// It holds two generations. When the newer one is full, or `age()` is called, the older one is dropped.
final class RecentCache<Value: Sendable>: Sendable {
    private struct Generations {
        var newer: [String: (value: Value, size: Int)] = [:]
        var older: [String: (value: Value, size: Int)] = [:]
        /// The total size of the newer generation.
        var size = 0

        mutating func remove(_ key: String) {
            size -= newer.removeValue(forKey: key)?.size ?? 0
            older[key] = nil
        }

        mutating func insert(_ value: Value, size: Int, for key: String, limit: Int) {
            remove(key)
            if self.size + size > limit, !newer.isEmpty { age() }
            newer[key] = (value, size)
            self.size += size
        }

        mutating func age() {
            older = newer
            newer = [:]
            size = 0
        }
    }

    private let generationSize: Int
    private let generations = Mutex(Generations())

    init(size: Int) { generationSize = size / 2 }

    /// The cached value. Reading it counts as a use, which moves it to the newer generation.
    subscript(key: String) -> Value? {
        generations.withLock { generations in
            if let entry = generations.newer[key] { return entry.value }
            guard let entry = generations.older[key] else { return nil }
            generations.insert(entry.value, size: entry.size, for: key, limit: generationSize)
            return entry.value
        }
    }

    func insert(_ value: Value, size: Int, for key: String) {
        generations.withLock { $0.insert(value, size: size, for: key, limit: generationSize) }
    }

    func remove(_ key: String) { generations.withLock { $0.remove(key) } }

    /// Drops what has not been used since the previous call.
    func age() { generations.withLock { $0.age() } }
}
