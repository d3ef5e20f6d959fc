import ChardMonitorModel

/// The secrets of recent tasks, in bounded memory, for `TaskSecrets`.
///
/// Entries are kept in two generations. When the young one is full, it replaces the old one. Most tasks have no
/// secrets, so only the hashes of their IDs are kept, in generations of their own.
struct SecretStore {
    /// A task's ID with its hash, which can thus be computed outside a lock.
    struct Key {
        let id: String
        let hash: Int

        init(_ id: String) {
            self.id = id
            hash = id.hashValue
        }
    }

    /// The size of one generation of tasks without secrets.
    private static let maxPlainTasks = 200_000
    /// The estimated bytes of a dictionary entry, apart from its ID and its values.
    private static let entryOverhead = 128

    private let maxBytes: Int
    private var young: [String: SecretValues] = [:]
    private var old: [String: SecretValues] = [:]
    private var youngBytes = 0
    private var youngPlain: Set<Int> = []
    private var oldPlain: Set<Int> = []

    /// - Parameter maxBytes: The limit for the secrets of both generations together.
    init(maxBytes: Int) {
        self.maxBytes = maxBytes
    }

    /// Whether any task has secrets. The young generation is empty only until the first are added.
    var hasSecrets: Bool { !young.isEmpty }

    /// The secrets of a task. They are empty if it has none, and nil if the task is unknown.
    subscript(key: Key) -> SecretValues? {
        if let secrets = secrets(of: key.id) { return secrets }
        return youngPlain.contains(key.hash) || oldPlain.contains(key.hash) ? SecretValues() : nil
    }

    /// Adds to the secrets of a task. An empty value records that the task has none, unless it already has some.
    mutating func add(_ secrets: SecretValues, for key: Key) {
        if secrets.isEmpty {
            addPlainTask(key)
        } else {
            youngPlain.remove(key.hash)
            oldPlain.remove(key.hash)
            merge(secrets, of: key.id)
        }
    }

    private func secrets(of id: String) -> SecretValues? { young[id] ?? old[id] }

    private mutating func addPlainTask(_ key: Key) {
        if youngPlain.count >= Self.maxPlainTasks { oldPlain = exchange(&youngPlain, with: []) }
        if secrets(of: key.id) == nil { youngPlain.insert(key.hash) }
    }

    private mutating func merge(_ new: SecretValues, of id: String) {
        var all = new
        if let earlier = secrets(of: id) { all.add(earlier) }

        if youngBytes >= maxBytes / 2 {
            old = exchange(&young, with: [:])
            youngBytes = 0
        }
        if let replaced = young.updateValue(all, forKey: id) {
            youngBytes += all.size - replaced.size
        } else {
            youngBytes += all.size + id.utf8.count + Self.entryOverhead
        }
    }
}
