import CeleryProtocol
import OrderedCollections

/// Answers the calls of a process with stubs and real subprocesses.
extension TestRun {
    /// - Parameter jobs: The job of each call that this transition began.
    mutating func cause(_ effect: ProcessEffect, by place: Int, jobs: [Int: Job]) {
        switch effect {
        case .task(let order):
            let reply = reply(order.job, isUndo: order.isUndo, place, target: order.task)
            send(reply ?? standardReply(order.isUndo ? nil : order.job, place), order.call, place)
        case .start(let call, let name, let range, let input):
            startSubprocess(name, range, input, call: call, job: jobs[call] ?? Job(name), by: place)
        case .cancel(let call):
            if case .real(let child) = processes[place].subprocesses[call] {
                return send(.cancel(by: nil, reason: nil), to: child)
            }
            processes[place].subprocesses[call] = .cancelled
            send(.failed(call: call, "cancelled by its parent process"), to: place)
        case .undo(let begun, let call): undoSubprocess(begun, call: call, by: place)
        case .report(let parent, let value): send(.succeeded(call: parent.call, value), to: parent)
        case .reportFailure(let parent, let text, let type):
            send(.failed(call: parent.call, text, type: type), to: parent)
        // A stubbed task starts at once, and a revoke does not stop a running task.
        case .revoke, .alert: break
        }
    }

    private mutating func startSubprocess(
        _ name: String,
        _ range: VersionRange,
        _ input: CeleryMap,
        call: Int,
        job: Job,
        by place: Int
    ) {
        processes[place].subprocesses[call] = .stubbed(job)
        let definition = test.library.latest(name, range)
        var input = input
        do {
            input = try definition?.checked(input) ?? input
        } catch {
            return send(.failed(call: call, "\(error)"), to: place)
        }
        if let reply = reply(job, isUndo: false, place, target: name) { return send(reply, call, place) }
        let path = processes[place].path + job.description
        guard let definition else {
            if test.isDryRun { return send(standardReply(job, place), call, place) }
            let text = "step \(path) starts \(name) \(range.text), which has no definition here"
            return problems.append(("\(text); stub the step, or add the file to definitions", nil))
        }
        let id = processes[place].id
        let depth = processes[place].state.depth
        let child = add(Process(definition: definition, id: "\(id).\(call)", path: path + "/"))
        processes[place].subprocesses[call] = .real(child)
        start(child, input, parent: ProcessState.Parent(process: id, call: call, depth: depth + 1))
    }

    private mutating func undoSubprocess(_ begun: Int, call: Int, by place: Int) {
        switch processes[place].subprocesses[begun] {
        case .real(let child): send(.undo(call: call), to: child)
        case .stubbed(let job) where processes[place].definition[job.step]?.undo == nil:
            send(reply(job, isUndo: true, place, target: nil) ?? Stub.Reply(), call, place)
        default: send(Stub.Reply(), call, place)
        }
    }

    /// The next reply of the most specific stub. nil if no stub matches.
    private mutating func reply(_ job: Job, isUndo: Bool, _ place: Int, target: String?) -> Stub.Reply? {
        let process = processes[place].definition.name
        if isUndo { processes[place].isUndoRepeating = false }
        for name in Stub.names(job, isUndo: isUndo, of: process, isRoot: place == 0, target: target) {
            guard let replies = test.stubs[name]?.replies else { continue }
            let index = min(uses[name, default: 0], replies.count - 1)
            uses[name, default: 0] += 1
            if isUndo, index == replies.count - 1, !replies[index].isSuccess { processes[place].isUndoRepeating = true }
            return replies[index]
        }
        return nil
    }

    private func standardReply(_ job: Job?, _ place: Int) -> Stub.Reply {
        guard test.isDryRun, let job else { return Stub.Reply() }
        return Stub.Reply(outcome: .result(Placeholder.result(of: job, in: processes[place].definition)))
    }

    private mutating func send(_ reply: Stub.Reply, _ call: Int, _ place: Int) {
        if let command = reply.command(for: call) { send(command, to: place, after: reply.takes) }
    }

    /// In a dry run, approves or signals a step that has begun.
    mutating func answer(_ name: String?, _ place: Int) {
        guard let name, let step = processes[place].definition[name] else { return }
        switch step.work {
        case .approval: send(.approve(step: name, by: "dry run", comment: nil), to: place)
        case .signal(let signal):
            let reply = reply(Job(name), isUndo: false, place, target: nil) ?? standardReply(Job(name), place)
            if case .result(let value) = reply.outcome { send(.signal(signal, value), to: place) }
        default: break
        }
    }
}
