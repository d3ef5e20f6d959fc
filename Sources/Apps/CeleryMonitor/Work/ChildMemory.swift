import ChardMonitorModel

/// Follows the memory of child processes from run to run, to find leaks and the causes of kills. It reads no clock.
struct ChildMemory: Sendable {
    /// Consecutive runs of a task, nearly all of which left their child larger.
    struct Streak: Sendable {
        /// Smaller growth is allocator noise.
        private static let minGrowth = 32 << 10
        private static let minTotal = 24 << 20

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
        /// One bit for each of the last 20 runs, set if it grew.
        private var recent: UInt32 = 0

        /// Whether at least six runs and 80% of all grew, by enough in total. The largest is left out, because one jump
        /// is a cache or an import.
        var isLeak: Bool { grew >= 6 && grew * 5 >= runs * 4 && bytes - largest >= Self.minTotal }

        fileprivate mutating func add(_ growth: Int, at time: Double) {
            let hasGrown = growth >= Self.minGrowth
            if runs == 0 { first = time }
            last = time
            runs += 1
            if hasGrown { grew += 1 }
            bytes = ChildMemory.sum(bytes, growth)
            largest = max(largest, growth)

            // The streak ends when fewer than 70% of the last 20 runs grew.
            recent = (recent << 1 | (hasGrown ? 1 : 0)) & 0xF_FFFF
            if recent.nonzeroBitCount * 10 < min(runs, 20) * 7 { self = Streak() }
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
        notePeak(max(usage.memoryPeak ?? 0, memory) - (memory - growth), of: attempt)

        let id = ChildID(worker: attempt.worker, pid: pid)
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

        // A task's first run in a child imports modules and fills caches.
        guard let before else { return }
        // Garbage that another task's run has collected since is no leak.
        let kept = min(growth, memory - before.memory)
        for scope in [Scope(name: attempt.name), Scope(name: attempt.name, worker: attempt.worker)] {
            guard streaks[scope] != nil || (kept > 0 && streaks.count < Self.maxStreaks) else { continue }
            streaks[scope, default: Streak()].add(kept, at: attempt.time)
        }
    }

    mutating func expire(now: Double) {
        children = children.filter { now - $0.value.time < 86_400 }
        peaks = peaks.filter { now - $0.value.time < 60 }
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
            if attempt.time - kill.victim.time < 30, Self.isToBlame(culprit, for: kill) {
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
        if let peak = peaks[victim.worker], victim.time - peak.time < 10 { candidates.append(peak.culprit) }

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
