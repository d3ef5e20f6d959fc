import CeleryProtocol
import OrderedCollections

@testable import ChardDurableProcesses

/// What approvers, senders of signals and operators do in a random world.
extension RandomWorld {
    /// Does one thing that a process waits for.
    ///
    /// - Returns: Whether there was any.
    mutating func attend() -> Bool {
        for (id, process) in processes {
            let state = process.state
            for step in process.definition.steps where state[Job(step.name)].status == .running {
                if step.isApproval, state[Job("\(step.name.dropLast())b")].status != .running || random.one(in: 2) {
                    let decision: ProcessCommand =
                        random.one(in: 6)
                        ? .reject(step: step.name, by: "ann", comment: nil)
                        : .approve(step: step.name, by: "ann", comment: nil)
                    return perform(decision, on: id)
                }
                // The first signal was sent with the start, and must not get lost.
                let taken = process.events.count { $0.event.kind == .ended && $0.event.step == step.name }
                if step.kind == "signal", !isSending(step.name), taken >= signals[step.name] ?? 0 || whims < 3 {
                    signal(step.name)
                    return true
                }
            }
            if state.status == .stuck, state.outcome == nil, decide(about: process, id) { return true }
        }
        guard whims > 0, let status = processes[Self.root]?.state.status, status.isOver, random.one(in: 3) else {
            return false
        }
        whims -= 1
        return perform(.retry(step: nil, input: newInput(), by: "ann"), on: Self.root)
    }

    private mutating func decide(about process: Process, _ id: String) -> Bool {
        if let held = process.state.formerJobs.values.first(where: { $0.fate == .held }) {
            // Only `set` gets here, whose two successes are one effect.
            return perform(.skip(step: held.job.step, by: "ann"), on: id)
        }
        let failed = process.definition.steps.filter { process.state[Job($0.name)].status == .failed }
        var commands: [ProcessCommand] = [.retry(step: nil, input: nil, by: "ann")]
        if id == Self.root {
            commands += [.retry(step: nil, input: newInput(), by: "ann"), .cancel(by: "ann", reason: nil)]
            commands += failed.map { .skip(step: $0.name, by: "ann") }
        }
        // `skip` would then claim that the compensation was done by hand.
        let isWaiting = process.state.formerJobs.values.contains {
            $0.state.undoTries >= ProcessMachine.maxUndoFailures
        }
        return !isWaiting && commands.shuffled(using: &random).contains { perform($0, on: id) }
    }

    /// An operator acts without need, at any moment.
    mutating func interfere() {
        guard let process = processes[Self.root], let step = process.definition.steps.randomElement(using: &random)
        else { return }
        whims -= 1
        // For these, `skip` would claim that a compensation was done by hand.
        let isUndoing =
            process.state.outcome != nil || process.state.formerJobs.values.contains { $0.job.step == step.name }
        switch Int.random(in: 0..<3, using: &random) {
        case 0: perform(.cancel(by: "ann", reason: nil), on: Self.root)
        case 1 where !isUndoing: perform(.skip(step: step.name, by: "ann"), on: Self.root)
        default: perform(.retry(step: step.name, input: nil, by: "ann"), on: Self.root)
        }
    }

    private mutating func newInput() -> CeleryMap? {
        random.one(in: 2) ? nil : ["n": .int(Int.random(in: 1...3, using: &random))]
    }
}
