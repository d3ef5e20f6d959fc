import CeleryProtocol
import ChardDurableProcesses

/// What the requests of a batch cause. It only computes; the engine writes it and then sends the messages.
struct BatchOutcome {
    var changes: ProcessChanges
    var messages: [ProcessMessage] = []
    /// The reply to each request, which is passed on after the commit.
    var replies: [(request: ProcessRequest, reply: ProcessRequest.Reply)] = []
    /// The processes as they are after the commit.
    var processes: [StoredProcess] = []
    /// Log lines for an operator who must act.
    var alerts: [String] = []
    /// Log lines about rejected requests whose senders get no reply.
    var warnings: [String] = []
    /// Whether a process with a project has joined its queue or has made room in it.
    var affectsQuotas = false

    init(_ batch: ProcessBatch) {
        changes = ProcessChanges(now: batch.now, keys: batch.artifacts.keys)
        for key in batch.keys { apply(batch.requests[key] ?? [], to: key, in: batch) }
    }

    /// Applies starts first, then requests that were kept for the start, then all others in their order.
    private mutating func apply(_ requests: [ProcessRequest], to key: String, in batch: ProcessBatch) {
        var kept = batch.kept[key] ?? []
        var transition: ProcessTransition?
        do {
            transition = try batch.processes[key].map { try ProcessTransition($0, in: batch) }
        } catch {
            replies += requests.map { ($0, .failure(error)) }
            return
        }

        var accepted = applyStarts(requests, to: &transition, key: key, kept: &kept, in: batch)
        guard var transition = transition.take() else { return replyWithoutProcess(requests, key: key, kept: kept) }

        var applied = Set(kept.filter(\.isReceipt).map(\.task))
        applyKept(kept, to: &transition, applied: &applied)
        for request in requests {
            guard let command = request.command else { continue }
            do {
                try applyOnce(command, from: request.origin?.task, to: &transition, applied: &applied)
                accepted.append(request)
            } catch {
                replies.append((request, .failure(error)))
            }
        }

        transition.finish(into: &self)
        let response = transition.response
        for request in accepted { replies.append((request, .success(response))) }
    }

    /// Applies the starts among the requests. The first valid one creates the transition of a process without a row.
    ///
    /// - Returns: The starts that were accepted.
    private mutating func applyStarts(
        _ requests: [ProcessRequest],
        to transition: inout ProcessTransition?,
        key: String,
        kept: inout [StoredRequest],
        in batch: ProcessBatch
    ) -> [ProcessRequest] {
        var accepted: [ProcessRequest] = []
        for request in requests {
            guard let start = request.start else { continue }
            do {
                guard !kept.contains(where: { $0.parentOfRejectedStart != nil }) else {
                    throw ProcessRefusal("the start of subprocess \(key) was rejected earlier")
                }
                // A rejected start must leave nothing behind, so it works on a copy.
                var attempt = try transition ?? ProcessTransition(starting: start, as: request, in: batch)
                let commands = kept.compactMap(\.command) + requests.compactMap(\.command)
                let isStopped = commands.contains(where: \.stopsProcess)
                try attempt.start(start, as: request.id, isStopped: isStopped, firstEvent: batch.firstEvents[key])
                transition = attempt
                accepted.append(request)
            } catch {
                replies.append((request, .failure(error)))
                guard let parent = start.parent, transition == nil else { continue }
                kept.append(rejectSubprocess(key, id: request.id, of: parent, error: error))
            }
        }
        return accepted
    }

    /// Fails the parent's step, and stores the rejection so that later requests are not kept for a start.
    ///
    /// - Returns: The stored rejection.
    private mutating func rejectSubprocess(
        _ key: String,
        id: String,
        of parent: ProcessState.Parent,
        error: any Error
    ) -> StoredRequest {
        messages.append(.broken(key, parent, "\(error)", type: nil, id: ProcessID.of(task: "\(key).rejected")))
        let rejection = StoredRequest(task: "", .rejectedStart(parent: parent.process))
        changes.requests.add(rejection, key: key, id: id)
        return rejection
    }

    /// Applies the requests that arrived before the start. Their senders no longer wait, so a rejection is only logged.
    private mutating func applyKept(
        _ kept: [StoredRequest],
        to transition: inout ProcessTransition,
        applied: inout Set<String>
    ) {
        for request in kept {
            guard let command = request.command else { continue }
            changes.requests.remove(task: request.task, key: transition.process.key)
            do {
                try applyOnce(command, from: request.task, to: &transition, applied: &applied)
            } catch {
                warnings.append(
                    "rejected a request that was kept for process \(transition.process.displayID): \(error)"
                )
            }
        }
    }

    /// Applies a command once for each task ID. The machine does that itself for signals.
    private mutating func applyOnce(
        _ command: ProcessCommand,
        from task: String?,
        to transition: inout ProcessTransition,
        applied: inout Set<String>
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

    /// Handles the commands for a process that does not exist. Those that may be early are kept for its start, unless
    /// that start was rejected.
    private mutating func replyWithoutProcess(_ requests: [ProcessRequest], key: String, kept: [StoredRequest]) {
        let parent = kept.lazy.compactMap(\.parentOfRejectedStart).first
        if let parent {
            for request in kept {
                guard let command = request.command else { continue }
                changes.requests.remove(task: request.task, key: key)
                confirmUndo(command, of: key, to: parent)
            }
        }

        for request in requests {
            guard let command = request.command else { continue }
            guard let origin = request.origin, origin.mayBeEarly else {
                replies.append((request, .failure(ProcessMissing(id: request.id))))
                continue
            }
            if let parent {
                confirmUndo(command, of: key, to: parent)
            } else {
                changes.requests.add(StoredRequest(task: origin.task, .early(command)), key: key, id: request.id)
            }
            replies.append((request, .success(nil)))
        }
    }

    /// Replies to an `undo` at once, because a subprocess that never started has nothing to compensate.
    private mutating func confirmUndo(_ command: ProcessCommand, of key: String, to parent: String) {
        guard case .undo(let call) = command else { return }
        let id = ProcessID.of(task: "\(key).undone.\(call)")
        messages.append(.done(key, ProcessState.Parent(process: parent, call: call), .null, id: id))
    }
}
