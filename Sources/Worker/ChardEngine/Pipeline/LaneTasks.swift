import Synchronization

/// The tasks that may come through one queue, with their rules there.
final class LaneTasks: Sendable {
    let byName: [String: KnownTask]
    let hasPythonTasks: Bool
    let hasFlowRules: Bool
    let hasLineRules: Bool
    let hasRateLimits: Bool
    let hasLeases: Bool
    let hasEarlyAcknowledgements: Bool
    /// How many messages of async Python tasks may run, unacknowledged, in addition to those that hold slots.
    let asyncPlaces: Int

    private let list: [KnownTask]
    /// The index of each task in `list`, by name.
    private let indices: [String: Int]
    /// The index of the task that was looked up last.
    private let lastIndex = Atomic<Int>(0)
    /// The table that has replaced this one. Every message reads the table and it rarely changes, so a new one is
    /// linked instead of taking a lock.
    private let successor = AtomicLazyReference<LaneTasks>()
    /// Whether `successor` is set. Reading `successor` itself costs 500 instructions.
    private let isReplaced = Atomic(false)

    init(_ queue: QueueSettings, _ registry: TaskRegistry, _ catalogue: QueueCatalogue) {
        let list = registry.all.map { task in
            let rules = TaskRules(queue: queue, task: task, settings: catalogue.settings(forTask: task.name))
            return KnownTask(task: task, rules: rules)
        }
        self.list = list
        byName = Dictionary(uniqueKeysWithValues: list.map { ($0.task.name, $0) })
        indices = Dictionary(uniqueKeysWithValues: list.enumerated().map { ($1.task.name, $0) })

        let acknowledgedLate = list.filter {
            $0.rules.delivery == .atLeastOnce && !$0.rules.isLeased && queue.partition == nil
        }
        asyncPlaces = acknowledgedLate.compactMap(\.task.python?.asyncConcurrency).max() ?? 0

        hasPythonTasks = list.contains(where: \.rules.isPython)
        hasFlowRules = list.contains(where: \.hasFlowRules)
        hasLineRules = list.contains { $0.rules.flow?.hasLine == true }
        hasRateLimits = list.contains { $0.rules.rateLimit != nil }
        hasLeases = list.contains(where: \.rules.isLeased)
        hasEarlyAcknowledgements = list.contains { $0.rules.delivery == .atMostOnce }
    }

    /// The current table, at the end of the chain of replacements.
    @inline(__always)
    var newest: LaneTasks {
        var table = self
        while table.isReplaced.load(ordering: .acquiring), let next = table.successor.load() { table = next }
        return table
    }

    /// Appends a table to the chain of replacements.
    func replace(with table: LaneTasks) {
        var current = self
        while current !== table {
            let next = current.successor.storeIfNil(table)
            current.isReplaced.store(true, ordering: .releasing)
            current = next
        }
    }

    /// Looks up a task. The previous match is tried first, because messages of one task often follow each other, and
    /// comparing a name costs less than hashing it.
    @inline(__always)
    func task(named name: String) -> KnownTask? {
        let cached = lastIndex.load(ordering: .relaxed)
        if cached < list.count, list[cached].task.name == name { return list[cached] }
        guard let index = indices[name] else { return nil }
        lastIndex.store(index, ordering: .relaxed)
        return list[index]
    }
}
