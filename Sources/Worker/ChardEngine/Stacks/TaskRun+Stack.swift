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
        return await (process as? PythonJob)?.readStack() ?? TaskStack(note: "The task's code is not running now.")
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
    fileprivate func readStack() async -> TaskStack? {
        guard let owner = child, let pid = owner.fork.pid else { return nil }
        let finding = await owner.stacks?.find(number, in: pid)
        // The job may have ended during the request.
        guard let jobs = child?.jobs.keys else { return nil }
        switch finding {
        case nil:
            let limit = StackProbe.timeout.secondsText
            let note = "Process \(pid) has not answered within \(limit) s. It may be stopped or overloaded."
            return TaskStack(note: note)
        case .answer(let frames, _) where frames.isEmpty:
            return TaskStack(note: "The task's code is about to start, or has returned.")
        case .answer(let frames, let isOnLoop):
            let note = isOnLoop ? "The event loop cannot run other tasks until this code awaits." : nil
            return makeStack(of: frames, note: note)
        case .dump(let dump, let runner):
            return extractStack(from: dump, runner: runner, others: jobs.filter { $0 != number })
        }
    }

    /// Picks the job's frames from the stacks of all threads.
    private func extractStack(from dump: StackDump, runner: String, others: [UInt32]) -> TaskStack {
        var note = "C code in this process is holding the GIL."
        var frames = dump.threads[runner]
        if role == .asyncTasks {
            note += " This is the event loop's stack" + (others.isEmpty ? "." : ", which may be in another task.")
        } else if !pool.kind.runsOneTaskPerChild {
            let isAmbiguous = others.contains { $0 % StackDump.marks == number % StackDump.marks }
            frames = isAmbiguous ? nil : dump.frames(ofJob: number)
        }
        guard let frames else { return TaskStack(note: "\(note) The task's stack cannot be read meanwhile.") }
        return makeStack(of: frames, note: note)
    }

    private func makeStack(of frames: [TaskStack.Frame], note: String?) -> TaskStack {
        let packages = [run?.message.task ?? "", pool.app.program.app].map(Self.topLevelPackage)
        return TaskStack(python: frames, packages: packages, note: note)
    }

    /// The first part of a name such as `shop.tasks.send` or `shop:app`.
    private static func topLevelPackage(of name: String) -> String { String(name.prefix { $0 != "." && $0 != ":" }) }
}
