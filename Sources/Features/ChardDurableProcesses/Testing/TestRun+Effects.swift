import CeleryProtocol
import OrderedCollections

/// Replies to the calls of a process with stubs and real subprocesses.
extension TestRun {
    /// Carries out an effect of the process at `index`.
    ///
    /// - Parameter jobs: The job of each call that this transition began.
    mutating func perform(_ effect: ProcessEffect, by index: Int, jobs: [Int: Job]) {
        switch effect {
        case .task(let task):
            let reply = takeReply(for: task.job, isUndo: task.isUndo, in: index, target: task.task)
            send(reply ?? defaultReply(for: task.isUndo ? nil : task.job, in: index), forCall: task.call, to: index)
        case .start(let call, let name, let range, let input):
            startSubprocess(name, version: range, input: input, call: call, job: jobs[call] ?? Job(name), by: index)
        case .cancel(let call):
            if case .real(let child) = processes[index].subprocesses[call] {
                return send(.cancel(by: nil, reason: nil), to: child)
            }
            processes[index].subprocesses[call] = .cancelled
            send(.failed(call: call, "cancelled by its parent process"), to: index)
        case .undo(let startCall, let call): undoSubprocess(startCall, call: call, by: index)
        case .report(let parent, let value): send(.succeeded(call: parent.call, value), to: parent)
        case .reportFailure(let parent, let text, let type):
            send(.failed(call: parent.call, text, type: type), to: parent)
        // A stubbed task starts at once, and a revoke does not stop a running task.
        case .revoke, .alert: break
        }
    }

    /// Replies with the step's stub if it has one, and otherwise runs the subprocess's definition.
    private mutating func startSubprocess(
        _ name: String,
        version range: VersionRange,
        input: CeleryMap,
        call: Int,
        job: Job,
        by index: Int
    ) {
        processes[index].subprocesses[call] = .stubbed(job)
        let definition = test.library.latest(name, range)
        var input = input
        do {
            input = try definition?.checked(input) ?? input
        } catch {
            return send(.failed(call: call, "\(error)"), to: index)
        }

        if let reply = takeReply(for: job, isUndo: false, in: index, target: name) {
            return send(reply, forCall: call, to: index)
        }
        let path = processes[index].path + job.description
        guard let definition else {
            if test.isDryRun { return send(defaultReply(for: job, in: index), forCall: call, to: index) }
            let text = "step \(path) starts \(name) \(range.text), which has no definition here"
            return problems.append(("\(text); stub the step, or add the file to definitions", nil))
        }

        let id = processes[index].id
        let depth = processes[index].state.depth
        let child = add(Process(definition: definition, id: "\(id).\(call)", path: path + "/"))
        processes[index].subprocesses[call] = .real(child)
        start(child, input: input, parent: ProcessState.Parent(process: id, call: call, depth: depth + 1))
    }

    /// Compensates a subprocess. For a stubbed one, the step's `.undo` stub replies, unless it belongs to an `undo`
    /// task.
    private mutating func undoSubprocess(_ startCall: Int, call: Int, by index: Int) {
        switch processes[index].subprocesses[startCall] {
        case .real(let child): send(.undo(call: call), to: child)
        case .stubbed(let job) where processes[index].definition[job.step]?.undo == nil:
            send(takeReply(for: job, isUndo: true, in: index, target: nil) ?? Stub.Reply(), forCall: call, to: index)
        default: send(Stub.Reply(), forCall: call, to: index)
        }
    }

    /// Uses up the next reply of the most specific stub. Returns nil if no stub matches.
    private mutating func takeReply(for job: Job, isUndo: Bool, in index: Int, target: String?) -> Stub.Reply? {
        let process = processes[index].definition.name
        if isUndo { processes[index].isUndoRepeating = false }
        for name in Stub.names(job, isUndo: isUndo, of: process, isRoot: index == Self.rootIndex, target: target) {
            guard let replies = test.stubs[name]?.replies else { continue }
            let lastReply = replies.count - 1
            let position = min(uses[name, default: 0], lastReply)
            uses[name, default: 0] += 1
            if isUndo, position == lastReply, !replies[position].isSuccess { processes[index].isUndoRepeating = true }
            return replies[position]
        }
        return nil
    }

    /// The reply without a stub. It is null, except for a step's own call in a dry run.
    private func defaultReply(for job: Job?, in index: Int) -> Stub.Reply {
        guard test.isDryRun, let job else { return Stub.Reply() }
        return Stub.Reply(outcome: .result(DryRunResult.make(for: job, in: processes[index].definition)))
    }

    private mutating func send(_ reply: Stub.Reply, forCall call: Int, to index: Int) {
        if let command = reply.command(for: call) { send(command, to: index, after: reply.takes) }
    }

    /// In a dry run, approves or signals a step that has begun.
    mutating func completeWait(of name: String?, in index: Int) {
        guard let name, let step = processes[index].definition[name] else { return }
        switch step.work {
        case .approval: send(.approve(step: name, by: "dry run", comment: nil), to: index)
        case .signal(let signal):
            let reply =
                takeReply(for: Job(name), isUndo: false, in: index, target: nil)
                ?? defaultReply(for: Job(name), in: index)
            if case .result(let value) = reply.outcome { send(.signal(signal, value), to: index) }
        default: break
        }
    }
}
