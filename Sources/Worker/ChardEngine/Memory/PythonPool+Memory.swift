import ChardChildProcesses
import ChardPython
import Synchronization

/// Measures the children for the ``MemoryPolicy``, and carries out its decisions.
extension PythonPool {
    /// Measures each process that runs tasks. In the pools without children, both roles share the main process.
    package func measureChildren() -> [MemoryPolicy.Child] {
        let all = state.withLock { state in
            let children = PythonRole.taskRoles.flatMap { state[$0].children }
            return children.compactMap { child -> (pid: Int32, child: PythonChildGroup.Child)? in
                guard !child.isKilled, let pid = child.fork.pid else { return nil }
                return (pid, child)
            }
        }
        return Dictionary(grouping: all) { $0.pid }.map { pid, roles in
            MemoryPolicy.Child(
                pid: pid,
                growth: roles[0].child.initialSize.map { max(0, ProcessTree.anonymousBytes(of: pid) - $0) } ?? 0,
                isBusy: roles.contains { !$0.child.jobs.isEmpty }
            )
        }
    }

    /// The memory of a child that has just become ready. If its process ID has not been reported yet, it is still about
    /// as large as its parent.
    func initialSize(of id: Int, _ role: PythonRole) -> Int? {
        let child = state.withLock { state in state[role].children.first { $0.id == id } }
        guard let child else { return nil }
        return child.fork.pid.map(ProcessTree.anonymousBytes)
            ?? child.main.loader.server.pid.map(ProcessTree.ownAnonymousBytes)
    }

    /// Kills the child with its subprocesses. Returns false if it has exited, or was idle and has taken a task since.
    package func killForMemory(_ victim: MemoryPolicy.Child, limit: Int) -> Bool {
        let size = ProcessTree.anonymousBytes(of: victim.pid)
        let forks = state.withLock { state -> [Fork] in
            let locations = PythonRole.taskRoles.flatMap { role in
                state[role].children.indices.filter { state[role].children[$0].fork.pid == victim.pid }
                    .map { (role: role, position: $0) }
            }
            let children = locations.map { state[$0.role].children[$0.position] }
            guard victim.isBusy || children.allSatisfy(\.jobs.isEmpty) else { return [] }
            for (role, position) in locations { state[role].children[position].isKilled = true }
            return children.map(\.fork)
        }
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
