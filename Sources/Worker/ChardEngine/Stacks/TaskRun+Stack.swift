import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardPython
import Synchronization

extension TaskRun {
    /// Where the task is now, without source lines. Returns within ``StackProbe/timeout``.
    package func stack() async -> TaskStack {
        guard known.rules.isPython else {
            return TaskStack(note: "Only Python tasks have a stack, and this is not one.")
        }
        return await (process as? PythonJob)?.stack() ?? TaskStack(note: "The task's code is not running now.")
    }
}

extension PythonJob {
    private var child: PythonChildGroup.Child? {
        pool.state.withLock { state in
            guard let position = state[role].position(of: self) else { return nil }
            return state[role].children[position]
        }
    }

    /// The job's stack, or nil if no child has the job.
    fileprivate func stack() async -> TaskStack? {
        guard let owner = child, let pid = owner.fork.pid else { return nil }
        let finding = await owner.stacks?.find(number, in: pid)
        // The job may have ended during the request.
        guard let jobs = child?.jobs.keys else { return nil }
        switch finding {
        case nil:
            let limit = StackProbe.timeout.secondsText
            return TaskStack(
                note: "Process \(pid) has not answered within \(limit) s. It may be stopped or overloaded."
            )
        case .answer(let frames, _) where frames.isEmpty:
            return TaskStack(note: "The task's code is about to start, or has returned.")
        case .answer(let frames, let isOnLoop):
            return stack(frames, isOnLoop ? "The event loop cannot run other tasks until this code awaits." : nil)
        case .dump(let dump, let runner):
            return stack(in: dump, runner: runner, others: jobs.filter { $0 != number })
        }
    }

    /// Picks the job's frames from the stacks of all threads.
    private func stack(in dump: StackDump, runner: String, others: [UInt32]) -> TaskStack {
        var note = "C code in this process is holding the GIL."
        var frames = dump.threads[runner]
        if role == .asyncTasks {
            note += " This is the event loop's stack" + (others.isEmpty ? "." : ", which may be in another task.")
        } else if !pool.kind.runsOneTaskPerChild {
            let isAmbiguous = others.contains { $0 % StackDump.marks == number % StackDump.marks }
            frames = isAmbiguous ? nil : dump.frames(ofJob: number)
        }
        return frames.map { stack($0, note) } ?? TaskStack(note: "\(note) The task's stack cannot be read meanwhile.")
    }

    private func stack(_ frames: [TaskStack.Frame], _ note: String?) -> TaskStack {
        let names = [run?.message.task ?? "", pool.app.program.app]
        return TaskStack(
            python: frames,
            packages: names.map { String($0.prefix { $0 != "." && $0 != ":" }) },
            note: note
        )
    }
}
