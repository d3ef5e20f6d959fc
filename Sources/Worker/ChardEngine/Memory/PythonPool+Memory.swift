import ChardChildProcesses
import ChardPython
import Synchronization

/// Measures the children for the ``MemoryPolicy``, and carries out its decisions.
extension PythonPool {
    /// Measures each process that runs tasks. In the pools without children, both roles share the main process.
    package func measureChildren() -> [MemoryPolicy.Child] {
        let processes = state.withLock { state in
            state.taskChildren.reduce(into: [Int32: [PythonChildGroup.Child]]()) { processes, child in
                guard !child.isKilled, let pid = child.fork.pid else { return }
                processes[pid, default: []].append(child)
            }
        }
        return processes.map { pid, children in
            let growth = children[0].initialSize.map { max(0, ProcessTree.anonymousBytes(of: pid) - $0) }
            return MemoryPolicy.Child(pid: pid, growth: growth ?? 0, isBusy: children.contains { !$0.jobs.isEmpty })
        }
    }

    /// The memory of a child that has just become ready. If its process ID has not been reported yet, it is still about
    /// as large as its parent.
    func initialSize(of id: Int, role: PythonRole) -> Int? {
        guard let child = state.withLock({ $0[role].child(withID: id) }) else { return nil }
        return child.fork.pid.map(ProcessTree.anonymousBytes)
            ?? child.main.loader.server.pid.map(ProcessTree.ownAnonymousBytes)
    }

    /// Kills the child with its subprocesses. Returns false if it has exited, or was idle and has taken a task since.
    package func killForMemory(_ victim: MemoryPolicy.Child, limit: Int) -> Bool {
        let size = ProcessTree.anonymousBytes(of: victim.pid)
        let forks = state.withLock { $0.markAsKilled(victim) }
        guard let first = forks.first else { return false }

        for fork in forks { fork.blameMemory(used: size, limit: limit) }
        ProcessTree.kill(victim.pid) { first.kill() }
        return true
    }

    /// The bytes of the smallest child that was killed for lack of memory since the last call. Nil if none was.
    package func takePeakOfMemoryKills() -> Int? { state.withLock { $0.peakOfMemoryKills.take() } }

    /// Whether this death would have ended Celery's whole worker, so that the broker redelivered its messages.
    func wouldHaveEndedCelery(_ death: ProcessDeath) -> Bool {
        death.guardedLimit != nil || (death.isOutOfMemory && (death.isOfParent || !kind.forks))
    }

    /// Why the worker leaves the memory limit to the kernel. Nil if it guards the limit.
    static func reasonNotToGuardMemory(_ app: PythonApp) -> String? {
        let group = ControlGroup.own
        if !app.manifest.container.guardsMemory { return "chard_memory_guard is False" }
        if !group.isKilledAsWhole { return "the kernel kills only the largest process here, not the whole container" }
        if group.canSwap { return "the container may swap, so it can continue at its limit" }
        return group.memoryUsage == nil ? "the cgroup's memory.stat cannot be read" : nil
    }
}

extension PythonPool.State {
    /// Marks the children in the victim's process as killed, and returns them. It marks none if the victim was idle and
    /// has taken a task since.
    fileprivate mutating func markAsKilled(_ victim: MemoryPolicy.Child) -> [Fork] {
        let children = taskChildren.filter { $0.fork.pid == victim.pid }
        guard victim.isBusy || children.allSatisfy(\.jobs.isEmpty) else { return [] }

        for role in PythonRole.taskRoles {
            for child in children {
                if let position = self[role].position(of: child.id) { self[role].children[position].isKilled = true }
            }
        }
        return children.map(\.fork)
    }
}
