import CeleryProtocol
import OrderedCollections

/// How a process ends: its output, `finally`, and the report to its parent.
extension ProcessMachine {
    /// Applies `on_failure`. After a step of `finally`, nothing is left to compensate.
    mutating func failProcess(_ reason: String, type: ErrorType?) {
        guard definition.onFailure == .undo, state.ending == nil else { return getStuck(reason, type: type) }
        beginUndoing(.failed, reason, type: type)
    }

    /// All steps outside `finally` are over.
    mutating func complete() {
        do {
            conclude(.completed, output: try evaluatedOutput())
        } catch {
            let reason = "cannot compute the output: \(error)"
            // Such a process completed before, so a new version of Chard must not start compensating it.
            if definition.language == .first { return conclude(.completed, reason: reason) }
            failProcess(reason, type: ErrorType.expression)
        }
    }

    private func evaluatedOutput() throws(TemplateError) -> CeleryValue {
        try definition.output.map { output throws(TemplateError) in try value(of: output, in: Scope(nil)) } ?? .null
    }

    /// Ends the process, after `finally` if that has not run.
    mutating func conclude(_ status: ProcessState.Status, output: CeleryValue = .null, reason: String? = nil) {
        let hasBegun = !state.steps.isEmpty || status == .completed
        let isLeft = definition.steps.contains { $0.isFinally && state[Job($0.name)].status == .pending }
        guard hasBegun, isLeft else { return finish(status, output: output, reason: reason) }
        record(ProcessEvent(.finishing, text: reason, status: status))
    }

    /// All steps of `finally` are over.
    mutating func endFinally() {
        guard state.ending == .completed else { return finish(state.ending ?? .failed, reason: state.cause) }
        if state.isClaimed { return undoForParent() }
        do { finish(.completed, output: try evaluatedOutput()) } catch {
            // Only a migration can cause this, since the output was computed before.
            getStuck("cannot compute the output: \(error)")
        }
    }

    private mutating func finish(_ status: ProcessState.Status, output: CeleryValue = .null, reason: String? = nil) {
        if state.isClaimed { answerClaims() }
        record(ProcessEvent(.finished, text: reason, value: output.isNull ? nil : output, status: status))
        guard let parent = state.parent, !state.isClaimed else { return }
        if status == .completed { return cause(.report(parent, output)) }
        let error = "\(definition.title) \(status.rawValue): \(state.reason ?? "no reason was given")"
        cause(.reportFailure(parent, error, type: status == .cancelled ? ErrorType.cancelled : state.errorType))
    }

    /// A process that was reopened for a late success has its final status again.
    mutating func close() {
        if state.isClaimed { answerClaims() }
        record(ProcessEvent(.closed))
    }

    /// Reports to the parent that this process is compensated.
    mutating func answerClaims() {
        guard let parent = state.parent else { return }
        for call in state.earlierClaims + [parent.call] {
            cause(.report(ProcessState.Parent(process: parent.process, call: call, depth: parent.depth), .null))
        }
    }
}
