import CeleryProtocol
import ChardDurableProcesses

/// What the requests of a batch cause. It only computes; the engine writes it and then sends the messages.
struct BatchOutcome {
    var changes: ProcessChanges
    var messages: [ProcessMessage] = []
    var answers: [(ProcessRequest, ProcessRequest.Answer)] = []
    /// The processes as they are after the commit.
    var processes: [StoredProcess] = []
    /// Log lines for an operator who must act.
    var alerts: [String] = []
    /// Log lines about rejected requests whose senders get no answer.
    var warnings: [String] = []
    /// Whether a process with a project has joined its queue or has made room in it.
    var affectsQuotas = false

    init(_ batch: ProcessBatch) {
        changes = ProcessChanges(now: batch.now, keys: batch.artifacts.keys)
        for key in batch.keys { apply(batch.requests[key] ?? [], to: key, batch) }
    }

    /// Applies starts first, then requests that were kept for the start, then all others in their order.
    private mutating func apply(_ requests: [ProcessRequest], to key: String, _ batch: ProcessBatch) {
        var kept = batch.kept[key] ?? []
        var transition: ProcessTransition?
        do {
            transition = try batch.processes[key].map { try ProcessTransition($0, batch) }
        } catch {
            answers += requests.map { ($0, .failure(error)) }
            return
        }
        var accepted: [ProcessRequest] = []
        for request in requests {
            guard let start = request.start else { continue }
            do {
                guard !kept.contains(where: { $0.parentOfRejectedStart != nil }) else {
                    throw ProcessRefusal("the start of subprocess \(key) was rejected earlier")
                }
                // A rejected start must leave nothing behind, so it works on a copy.
                var attempt = try transition ?? ProcessTransition(starting: start, as: request, batch)
                let isStopped = (kept.map(\.command) + requests.map(\.command)).contains { $0?.stopsProcess == true }
                try attempt.start(start, as: request.id, isStopped: isStopped, firstEvent: batch.firstEvents[key])
                transition = attempt
                accepted.append(request)
            } catch {
                answers.append((request, .failure(error)))
                guard let parent = start.parent, transition == nil else { continue }
                messages.append(.broken(key, parent, "\(error)", type: nil, id: ProcessID.of(task: "\(key).rejected")))
                let note = StoredRequest(task: "", .rejectedStart(parent: parent.process))
                changes.requests.add(note, key: key, id: request.id)
                kept.append(note)
            }
        }
        guard var transition = transition.take() else { return answerWithoutProcess(requests, key, kept) }
        var applied = Set(kept.filter(\.isReceipt).map(\.task))
        for request in kept {
            guard let command = request.command else { continue }
            changes.requests.remove(task: request.task, key: key)
            do { try handle(command, from: request.task, &transition, &applied) } catch {
                warnings.append(
                    "rejected a request that was kept for process \(transition.process.displayID): \(error)"
                )
            }
        }
        for request in requests {
            guard let command = request.command else { continue }
            do {
                try handle(command, from: request.origin?.task, &transition, &applied)
                accepted.append(request)
            } catch {
                answers.append((request, .failure(error)))
            }
        }
        transition.finish(into: &self)
        let response = transition.response
        for request in accepted { answers.append((request, .success(response))) }
    }

    /// Applies a command once for each task ID. The machine does that itself for signals.
    private mutating func handle(
        _ command: ProcessCommand,
        from task: String?,
        _ transition: inout ProcessTransition,
        _ applied: inout Set<String>
    ) throws {
        guard let task, !command.isSignal else { return try transition.handle(command) }
        guard !applied.contains(task) else { return }
        if case .cancel(nil, let reason) = command, transition.machine.state.parent == nil {
            // Only a parent's cancel is ignored silently if it comes too late.
            try transition.handle(.cancel(by: "a client", reason: reason))
        } else {
            try transition.handle(command)
        }
        applied.insert(task)
        changes.requests.add(
            StoredRequest(task: task, .applied),
            key: transition.process.key,
            id: transition.process.displayID
        )
    }

    private mutating func answerWithoutProcess(_ requests: [ProcessRequest], _ key: String, _ kept: [StoredRequest]) {
        let parent = kept.lazy.compactMap(\.parentOfRejectedStart).first
        for request in kept where parent != nil && request.command != nil {
            changes.requests.remove(task: request.task, key: key)
            confirm(request.command, of: key, to: parent)
        }
        for request in requests {
            guard let command = request.command else { continue }
            guard let origin = request.origin, origin.mayBeEarly else {
                answers.append((request, .failure(ProcessMissing(id: request.id))))
                continue
            }
            if parent == nil {
                changes.requests.add(StoredRequest(task: origin.task, .early(command)), key: key, id: request.id)
            }
            confirm(command, of: key, to: parent)
            answers.append((request, .success(nil)))
        }
    }

    /// A subprocess that never started is compensated at once.
    private mutating func confirm(_ command: ProcessCommand?, of key: String, to parent: String?) {
        guard let parent, case .undo(let call)? = command else { return }
        let id = ProcessID.of(task: "\(key).undone.\(call)")
        messages.append(.done(key, ProcessState.Parent(process: parent, call: call), .null, id: id))
    }
}
