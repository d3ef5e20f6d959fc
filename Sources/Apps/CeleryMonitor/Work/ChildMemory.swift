import ChardMonitorModel

/// Follows the memory of child processes from run to run, to find leaks and the causes of kills. It reads no clock.
struct ChildMemory: Sendable {
    /// Consecutive runs of a task, nearly all of which left their child larger.
    struct Streak: Sendable {
        /// Smaller growth is allocator noise.
        private static let minGrowth = 32 << 10
        private static let minTotal = 24 << 20
        /// A leak has at least this many runs that grew, and they make up at least this percentage of all.
        private static let minGrownRuns = 6
        private static let minGrownPercent = 80
        /// The streak ends when less than `minRecentPercent` of the last `recentRuns` runs grew.
        private static let recentRuns = 20
        private static let minRecentPercent = 70
        private static let recentMask: UInt32 = (1 << recentRuns) - 1

        private(set) var runs = 0
        /// The number of runs that left their child larger.
        private(set) var grew = 0
        /// The total growth.
        private(set) var bytes = 0
        /// The times of the first and the last run.
        private(set) var first = 0.0
        private(set) var last = 0.0
        /// The largest growth in one run.
        private var largest = 0
        /// One bit for each of the recent runs, set if it grew.
        private var recent: UInt32 = 0

        /// Whether enough runs grew, by enough in total. The largest is left out, because one jump is a cache or an
        /// import.
        var isLeak: Bool {
            let hasGrownSteadily = grew >= Self.minGrownRuns && grew * 100 >= runs * Self.minGrownPercent
            return hasGrownSteadily && bytes - largest >= Self.minTotal
        }

        fileprivate mutating func add(_ growth: Int, at time: Double) {
            let hasGrown = growth >= Self.minGrowth
            if runs == 0 { first = time }
            last = time
            runs += 1
            if hasGrown { grew += 1 }
            bytes = ChildMemory.sum(bytes, growth)
            largest = max(largest, growth)

            recent = (recent << 1 | (hasGrown ? 1 : 0)) & Self.recentMask
            let hasEnded = recent.nonzeroBitCount * 100 < min(runs, Self.recentRuns) * Self.minRecentPercent
            if hasEnded { self = Streak() }
        }
    }

    /// A child process that was killed.
    struct Kill: Sendable {
        enum Reason: Sendable {
            /// The culprit's runs had grown the killed child.
            case leak
            /// One run took the memory, in the killed child or beside it.
            case peak
        }

        var victim: Attempt
        /// Whether the worker has reported a lack of memory. If not, only the signal is known.
        var isForMemory: Bool
        /// The task to blame, or nil if none is known to have used much memory.
        var culprit: Culprit?
    }

    /// A task that has used enough memory to explain a kill.
    struct Culprit: Sendable {
        var name: String
        var reason: Kill.Reason
        var bytes: Int
    }

    /// A task name on one worker, or on all.
    struct Scope: Sendable, Hashable {
        var name: String
        var worker: String?
    }

    private struct ChildID: Hashable {
        var worker: String
        var pid: Int
    }

    private struct Child {
        var memory = 0
        var time = 0.0
        /// By task name: the child's size after its last run, and the growth of all its runs.
        var tasks: [String: (memory: Int, growth: Int)] = [:]
    }

    /// The seconds for which a kill is reported.
    static let killLifetime = 300.0
    /// The seconds after its last run for which a leak is reported.
    static let leakLifetime = 900.0
    /// The seconds after its last run for which a child is remembered.
    private static let childLifetime = 86_400.0
    /// The seconds for which a worker's highest peak is remembered.
    private static let peakLifetime = 60.0
    /// A run with a peak is blamed for a kill if it ends within this many seconds before or after it.
    private static let maxSecondsBeforeKill = 10.0
    private static let maxSecondsAfterKill = 30.0
    /// A task that used fewer bytes is not blamed for a kill.
    private static let minBlamed = 32 << 20
    private static let maxChildren = 5000
    private static let maxNames = 100
    private static let maxStreaks = 20_000
    private static let maxKills = 200

    private var children: [ChildID: Child] = [:]
    /// By worker: the run of the last minute that rose furthest above its child's size.
    private var peaks: [String: (culprit: Culprit, time: Double)] = [:]
    private(set) var streaks: [Scope: Streak] = [:]
    private(set) var kills: [Kill] = []

    mutating func add(_ attempt: Attempt) {
        if case .killed(let isForMemory) = attempt.outcome { return addKill(attempt, isForMemory: isForMemory) }
        guard let usage = attempt.usage, let pid = usage.child, let memory = usage.memory,
            let growth = usage.memoryGrowth
        else { return }

        let memoryAtStart = memory - growth
        notePeak(max(usage.memoryPeak ?? 0, memory) - memoryAtStart, of: attempt)

        let id = ChildID(worker: attempt.worker, pid: pid)
        let memoryAfterPreviousRun = recordRun(attempt, in: id, memory: memory, growth: growth)
        // A task's first run in a child imports modules and fills caches.
        guard let memoryAfterPreviousRun else { return }
        // Garbage that another task's run has collected since is no leak.
        extendStreaks(of: attempt, by: min(growth, memory - memoryAfterPreviousRun))
    }

    /// Records the size of a child after a run.
    ///
    /// - Returns: The child's size after its previous run of the same task, or nil if none is known.
    private mutating func recordRun(_ attempt: Attempt, in id: ChildID, memory: Int, growth: Int) -> Int? {
        // Children that `max_tasks_per_child` replaces would otherwise keep the living ones out.
        if children.count >= Self.maxChildren, children[id] == nil { children = [:] }

        var child = children.removeValue(forKey: id) ?? Child()
        let before = child.tasks[attempt.name]
        if before != nil || child.tasks.count < Self.maxNames {
            child.tasks[attempt.name] = (memory, Self.sum(before?.growth ?? 0, growth))
        }
        child.memory = memory
        child.time = attempt.time
        children[id] = child
        return before?.memory
    }

    /// Adds a run to the streaks of its task on all workers and on its own. Only growth begins a streak.
    private mutating func extendStreaks(of attempt: Attempt, by growth: Int) {
        for scope in [Scope(name: attempt.name), Scope(name: attempt.name, worker: attempt.worker)] {
            guard streaks[scope] != nil || (growth > 0 && streaks.count < Self.maxStreaks) else { continue }
            streaks[scope, default: Streak()].add(growth, at: attempt.time)
        }
    }

    mutating func expire(now: Double) {
        children = children.filter { now - $0.value.time < Self.childLifetime }
        peaks = peaks.filter { now - $0.value.time < Self.peakLifetime }
        streaks = streaks.filter { now - $0.value.last < Self.leakLifetime }
        kills.removeAll { now - $0.victim.time > Self.killLifetime }
    }

    /// Records a run that rose far above its child's size, as a possible culprit for kills on its worker.
    private mutating func notePeak(_ rise: Int, of attempt: Attempt) {
        guard rise >= Self.minBlamed else { return }
        let culprit = Culprit(name: attempt.name, reason: .peak, bytes: rise)
        if rise >= (peaks[attempt.worker]?.culprit.bytes ?? 0), peaks.count < Self.maxChildren {
            peaks[attempt.worker] = (culprit, attempt.time)
        }
        // The run that took the memory may end after its victim.
        for index in kills.indices where kills[index].victim.worker == attempt.worker {
            let kill = kills[index]
            if attempt.time - kill.victim.time < Self.maxSecondsAfterKill, Self.isToBlame(culprit, for: kill) {
                kills[index].culprit = culprit
            }
        }
    }

    /// Records a kill, and blames the victim, a leak in its child, or a recent peak beside it.
    private mutating func addKill(_ victim: Attempt, isForMemory: Bool) {
        let usage = victim.usage
        let child = usage?.child.flatMap { children.removeValue(forKey: ChildID(worker: victim.worker, pid: $0)) }
        var kill = Kill(victim: victim, isForMemory: isForMemory)
        let size = max(usage?.memory ?? 0, usage?.memoryPeak ?? 0)
        let rise = max(usage?.memoryGrowth ?? 0, child.map { size - $0.memory } ?? 0)

        var candidates = [Culprit(name: victim.name, reason: .peak, bytes: rise)]
        if let (name, task) = child?.tasks.max(by: { $0.value.growth < $1.value.growth }) {
            candidates.append(Culprit(name: name, reason: .leak, bytes: task.growth))
        }
        if let peak = peaks[victim.worker], victim.time - peak.time < Self.maxSecondsBeforeKill {
            candidates.append(peak.culprit)
        }

        for candidate in candidates where Self.isToBlame(candidate, for: kill) { kill.culprit = candidate }
        kills.append(kill)
        if kills.count > Self.maxKills { kills.removeFirst() }
    }

    /// A culprit must account for a quarter of the killed child's size, and for more than any other task.
    private static func isToBlame(_ candidate: Culprit, for kill: Kill) -> Bool {
        candidate.bytes > max(minBlamed, (kill.victim.usage?.memory ?? 0) / 4, kill.culprit?.bytes ?? 0)
    }

    /// A sum that is clamped, because events may contain any number.
    private static func sum(_ a: Int, _ b: Int) -> Int { min(max(a + b, -(1 << 56)), 1 << 56) }
}
