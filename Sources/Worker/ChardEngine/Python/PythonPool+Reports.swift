import ChardChildProcesses
import ChardPython
import Logging
import Synchronization

/// Handles the frames that the children send.
extension PythonPool {
    /// Handles a frame from the child with this ID.
    func received(_ bytes: [UInt8], from id: Int, role: PythonRole) {
        var frame = PoolFrameReader(bytes)
        guard let report = frame.byte().flatMap(PythonFrame.Report.init), let number = frame.uint32() else {
            return killForInvalidFrame(from: id, role: role)
        }
        switch report {
        case .ready:
            // In this report, the number is 1 if the app records its own spans.
            if number == 1 { isInstrumented.store(true, ordering: .relaxed) }
            childBecameReady(id, role: role)
        case .finished: childFinished(id, role: role)
        case .signalled: childWasSignalled(id, during: number)
        case .end:
            guard let end = PythonJobResult(&frame) else { return killForInvalidFrame(from: id, role: role) }
            jobEnded(number, as: end, in: id, role: role)
        case .outcome:
            guard PythonJobResult(&frame) != nil else { return killForInvalidFrame(from: id, role: role) }
            taskEnded(number, in: id, role: role)
        case .call: receivedCall(&frame, forJob: number, in: id, role: role)
        }
    }

    private func receivedCall(_ frame: inout PoolFrameReader, forJob number: UInt32, in id: Int, role: PythonRole) {
        let job = state.withLock { state -> PythonJob? in
            guard let position = state[role].position(of: id) else { return nil }
            return state[role].children[position].jobs[number]
        }
        job?.state.withLock { $0.hasCalled = true }
        guard let job, let json = frame.content() else { return }

        var attachments: [[UInt8]] = []
        while let attachment = frame.content() { attachments.append(attachment) }
        job.observer?.job(job, didCall: json, attachments: attachments)
    }

    /// Handles the end of an async task whose background work still runs. The job no longer blocks the event loop, so
    /// its child can take other jobs.
    private func taskEnded(_ number: UInt32, in id: Int, role: PythonRole) {
        state.withLock { state in
            guard let position = state[role].position(of: id) else { return }
            state[role].children[position].jobs[number]?.state.withLock { $0.hasTaskEnded = true }
            state[role].children[position].overdue.remove(number)
        }
        dispatch(role)
    }

    /// Finishes a job, recycles its child if that is due, and starts the next job.
    private func jobEnded(_ number: UInt32, as end: PythonJobResult, in id: Int, role: PythonRole) {
        let recycles = kind.forks && role != .helper
        let isTooLarge = recycles && reportIfOverMemoryLimit(id, role: role)
        var child: Fork?
        let (job, isRetiring, next) = state.withLock { state -> (PythonJob?, Bool, (PythonJob, Fork)?) in
            guard let position = state[role].position(of: id) else { return (nil, false, nil) }
            let job = state[role].removeJob(number, at: position)
            if end.measurement != nil { child = state[role].children[position].fork }

            if recycles {
                // After `SystemExit` the state of a process is unknown.
                let hasExited = end.kind == .exited && state[role].isExclusive
                let maxJobs = settings.maxTasksPerChild ?? .max
                let isDue = isTooLarge || state[role].children[position].jobsDone >= maxJobs
                if isDue, state[role].mayRecycle(at: position) {
                    state.recycleChild(at: position, role: role, afterJob: number)
                } else if hasExited {
                    state[role].children[position].isRetiring = true
                }
            }
            return (job, state[role].children[position].isRetiring, state[role].assignNext())
        }

        if let job, let measurement = end.measurement, let child { job.record(measurement, in: child) }
        job?.finish(.reported(end))
        if let (job, fork) = next { begin(job, on: fork) }
        if role == .asyncTasks { dispatch(role) }
        if isRetiring { maintain() }
    }

    /// Logs a child that is to be recycled because it exceeds `worker_max_memory_per_child`, and returns whether it is.
    private func reportIfOverMemoryLimit(_ id: Int, role: PythonRole) -> Bool {
        guard let limit = settings.maxMemoryPerChild else { return false }
        let pid = state.withLock { state -> Int32? in
            guard let position = state[role].position(of: id), !state[role].children[position].isRetiring else {
                return nil
            }
            return state[role].mayRecycle(at: position, ending: 1) ? state[role].children[position].fork.pid : nil
        }
        guard let used = pid.flatMap(ChildProcess.residentKiB), used > limit else { return false }
        logger.warning("child process exiting after exceeding memory limit (\(used)KiB / \(limit)KiB)")
        return true
    }

    /// Kills a child that has sent an invalid frame, probably because a task has written to its socket.
    private func killForInvalidFrame(from id: Int, role: PythonRole) {
        logger.error("a Python child sent an invalid frame and is killed; a task may have used its socket")
        let fork = state.withLock { $0[role].child(withID: id)?.fork }
        fork?.kill()
    }
}

extension PythonPool.State {
    /// Retires a child that has reached its task or memory limit, unless it is retiring already.
    fileprivate mutating func recycleChild(at position: Int, role: PythonRole, afterJob number: UInt32) {
        guard !self[role].children[position].isRetiring else { return }
        self[role].children[position].isRetiring = true
        counts.recycled += 1
        let order = PythonFrame.order(.interrupt, job: number, flags: PythonFrame.Interruption.recycle.flags)
        self[role].children[position].fork.send(order)
    }
}
