import ChardChildProcesses
import DequeModule
import Synchronization

/// The Python children of one role, and the jobs that wait for them. This type has no I/O: ``PythonPool`` starts,
/// signals and stops the processes.
struct PythonChildGroup {
    /// One child, from its fork until its exit.
    struct Child {
        let id: Int
        let fork: Fork
        /// The main process that has forked the child.
        let main: PythonMainProcess
        /// Celery's process index (`%i` in log file names), which a replacement reuses.
        let index: Int
        /// Reads the stacks of the child's tasks. Nil for the helper, which runs no tasks.
        var stacks: StackProbe?
        var isReady = false
        /// Whether the child gets no more jobs, and exits when it has none.
        var isRetiring = false
        /// Whether the child's socket has been closed, or is kept open only until the child is killed.
        var isClosed = false
        /// Whether only the child's exit handlers are left, which its successor does not wait for.
        var hasFinished = false
        /// Whether the child was killed to free memory, and has not exited yet.
        var isKilled = false
        /// The child's memory in bytes when it became ready. Nil unless the worker guards a memory limit.
        var initialSize: Int?
        var jobs: [UInt32: PythonJob] = [:]
        var jobsDone = 0
        /// Jobs that are still running after a stop. One of them may block an event loop.
        var overdue: Set<UInt32> = []

        var takesJobs: Bool { isReady && !isRetiring && !isKilled && overdue.isEmpty }
        /// Whether the worker has caused the child's exit. Read it only after the child has exited.
        var wasReplaced: Bool { isRetiring || (isKilled && !fork.death.isOutOfMemory) }
        /// Whether one of the child's jobs was sent a signal, which may end the child.
        var hasSignalledJob: Bool { jobs.values.contains { job in job.state.withLock(\.signal) != nil } }
    }

    /// How many children there should be.
    var size: Int
    /// Whether a child runs one job at a time.
    let isExclusive: Bool
    /// Whether a child is replaced only when it has exited. It may hold a port or a GPU that its successor needs.
    let replacesAfterExit: Bool
    /// How many jobs may run at once in all children together.
    let maxJobs: Int
    /// Whether jobs wait, because the app is starting or stopping.
    var isHeld = true
    var children: [Child] = []
    var waiting: Deque<PythonJob> = []
    private(set) var running = 0

    init(size: Int, isExclusive: Bool, replacesAfterExit: Bool = false, maxJobs: Int = .max) {
        self.replacesAfterExit = replacesAfterExit
        self.size = size
        self.isExclusive = isExclusive
        self.maxJobs = maxJobs
    }

    /// How many children must be started to reach `size`.
    var missingCount: Int { size - children.count(where: countsTowardsSize) }

    /// Whether the group is working: it has a child that accepts jobs or is finishing one, or it needs no children.
    var isServing: Bool { size == 0 || children.contains { $0.takesJobs || (replacesAfterExit && !$0.jobs.isEmpty) } }

    private func countsTowardsSize(_ child: Child) -> Bool {
        (replacesAfterExit && !child.hasFinished) || !child.isRetiring
    }

    /// The lowest process index that is not in use.
    var freeIndex: Int {
        let used = Set(children.filter(countsTowardsSize).map(\.index))
        return (0...).first { !used.contains($0) } ?? 0
    }

    func position(of id: Int) -> Int? { children.firstIndex { $0.id == id } }

    func position(of job: PythonJob) -> Int? { children.firstIndex { $0.jobs[job.number] === job } }

    func child(withID id: Int) -> Child? { children.first { $0.id == id } }

    /// Gives the first waiting job to the child with the fewest jobs, if one can take it.
    mutating func assignNext() -> (PythonJob, Fork)? {
        guard !waiting.isEmpty, !isHeld, running < maxJobs, let position = leastBusy else { return nil }
        let job = waiting.removeFirst()
        children[position].jobs[job.number] = job
        running += 1
        return (job, children[position].fork)
    }

    mutating func removeJob(_ number: UInt32, at position: Int) -> PythonJob? {
        guard let job = children[position].jobs.removeValue(forKey: number) else { return nil }
        children[position].jobsDone += 1
        if !children[position].overdue.isEmpty { children[position].overdue.remove(number) }
        running -= 1
        return job
    }

    mutating func removeChild(at position: Int) -> Child {
        running -= children[position].jobs.count
        return children.remove(at: position)
    }

    /// Whether a child may be recycled now. A recycled child stays until its other jobs have ended, so the number of
    /// such children is limited.
    ///
    /// - Parameter ending: How many of the child's jobs are about to be removed.
    func mayRecycle(at position: Int, ending: Int = 0) -> Bool {
        children[position].jobs.count <= ending || children.count { $0.isRetiring && !$0.jobs.isEmpty } < size
    }

    mutating func retireAll() {
        for position in children.indices { children[position].isRetiring = true }
    }

    /// Retires the children beyond `size`, idle ones first.
    mutating func retireSurplus() {
        let active = children.indices.filter { !children[$0].isRetiring }
        let busiestFirst = active.sorted { children[$0].jobs.count > children[$1].jobs.count }
        for position in busiestFirst.dropFirst(size) {
            children[position].isRetiring = true
        }
    }

    /// The retiring children that have only abandoned jobs left, or none. Each is returned once.
    mutating func takeFinished() -> [Child] {
        var finished: [Child] = []
        for position in children.indices where children[position].isRetiring && !children[position].isClosed {
            guard children[position].jobs.values.allSatisfy({ $0.state.withLock(\.isAbandoned) }) else { continue }
            children[position].isClosed = true
            finished.append(children[position])
        }
        return finished
    }

    /// The position of the child that should get the next job, or nil if no child can take one.
    private var leastBusy: Int? {
        var best: Int?
        for position in children.indices where children[position].takesJobs {
            let count = children[position].jobs.count
            if count == 0 { return position }
            if !isExclusive, count < best.map({ children[$0].jobs.count }) ?? .max { best = position }
        }
        return best
    }
}
