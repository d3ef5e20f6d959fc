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
    /// Messages of async Python tasks that may run, unacknowledged, beside those that hold slots.
    let asyncPlaces: Int

    private let list: [KnownTask]
    private let places: [String: Int]
    /// The place of the task that was looked up last.
    private let last = Atomic<Int>(0)
    /// Every message reads the table and it hardly ever changes, so a new one is linked instead of taking a lock.
    private let successor = AtomicLazyReference<LaneTasks>()
    /// Reading `successor` costs 500 instructions.
    private let isReplaced = Atomic(false)

    init(_ queue: QueueSettings, _ registry: TaskRegistry, _ catalogue: QueueCatalogue) {
        let list = registry.all.map { task in
            let rules = TaskRules(queue: queue, task: task, settings: catalogue.settings(forTask: task.name))
            return KnownTask(task: task, rules: rules)
        }
        self.list = list
        byName = Dictionary(uniqueKeysWithValues: list.map { ($0.task.name, $0) })
        places = Dictionary(uniqueKeysWithValues: list.enumerated().map { ($1.task.name, $0) })
        let late = list.filter { $0.rules.delivery == .atLeastOnce && !$0.rules.isLeased && queue.partition == nil }
        asyncPlaces = late.compactMap(\.task.python?.asyncConcurrency).max() ?? 0
        hasPythonTasks = list.contains(where: \.rules.isPython)
        hasFlowRules = list.contains(where: \.hasFlowRules)
        hasLineRules = list.contains { $0.rules.flow?.hasLine == true }
        hasRateLimits = list.contains { $0.rules.rateLimit != nil }
        hasLeases = list.contains(where: \.rules.isLeased)
        hasEarlyAcknowledgements = list.contains { $0.rules.delivery == .atMostOnce }
    }

    @inline(__always)
    var newest: LaneTasks {
        var table = self
        while table.isReplaced.load(ordering: .acquiring), let next = table.successor.load() { table = next }
        return table
    }

    func replace(with table: LaneTasks) {
        var last = self
        while last !== table {
            let next = last.successor.storeIfNil(table)
            last.isReplaced.store(true, ordering: .releasing)
            last = next
        }
    }

    /// Messages of one task often follow each other, and comparing a name costs less than hashing it.
    @inline(__always)
    func task(named name: String) -> KnownTask? {
        let place = last.load(ordering: .relaxed)
        if place < list.count, list[place].task.name == name { return list[place] }
        guard let found = places[name] else { return nil }
        last.store(found, ordering: .relaxed)
        return list[found]
    }
}
