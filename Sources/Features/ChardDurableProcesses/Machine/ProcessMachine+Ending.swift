import CeleryProtocol
import OrderedCollections

/// How a process ends: its output, `finally`, and the report to its parent.
extension ProcessMachine {
    /// Applies `on_failure`. After a step of `finally`, nothing is left to compensate.
    mutating func failProcess(_ reason: String, type: ErrorType?) {
        guard definition.onFailure == .undo, !state.isInFinally else { return markStuck(reason, type: type) }
        beginUndoing(.failed, reason, type: type)
    }

    /// Computes the output and concludes the process, once all steps outside `finally` are over.
    mutating func complete() {
        do {
            conclude(.completed, output: try evaluatedOutput())
        } catch {
            let reason = "cannot compute the output: \(error)"
            // In language 1 such a process completes, and an upgrade of Chard must not start compensating it.
            if definition.language == .first { return conclude(.completed, reason: reason) }
            failProcess(reason, type: ErrorType.expression)
        }
    }

    private func evaluatedOutput() throws(TemplateError) -> CeleryValue {
        guard let output = definition.output else { return .null }
        return try value(of: output, in: Scope(nil))
    }

    /// Ends the process, after `finally` if that has not run.
    mutating func conclude(_ status: ProcessState.Status, output: CeleryValue = .null, reason: String? = nil) {
        let hasBegun = !state.steps.isEmpty || status == .completed
        let hasPendingFinally = definition.steps.contains { $0.isFinally && state[Job($0.name)].status == .pending }
        guard hasBegun, hasPendingFinally else { return finish(status, output: output, reason: reason) }
        record(ProcessEvent(.finishing, text: reason, status: status))
    }

    /// Ends the process, once all steps of `finally` are over.
    mutating func endFinally() {
        guard state.ending == .completed else { return finish(state.ending ?? .failed, reason: state.cause) }
        if state.isClaimed { return undoForParent() }
        do {
            finish(.completed, output: try evaluatedOutput())
        } catch {
            // Only a migration can cause this, since the output was computed before.
            markStuck("cannot compute the output: \(error)")
        }
    }

    /// Records the final status, and reports it to the parent process.
    private mutating func finish(_ status: ProcessState.Status, output: CeleryValue = .null, reason: String? = nil) {
        if state.isClaimed { reportCompensated() }
        record(ProcessEvent(.finished, text: reason, value: output.isNull ? nil : output, status: status))

        guard let parent = state.parent, !state.isClaimed else { return }
        if status == .completed { return emit(.report(parent, output)) }
        let error = "\(definition.title) \(status.rawValue): \(state.reason ?? "no reason was given")"
        emit(.reportFailure(parent, error, type: status == .cancelled ? ErrorType.cancelled : state.errorType))
    }

    /// Gives a process that was reopened for a late success its final status again.
    mutating func close() {
        if state.isClaimed { reportCompensated() }
        record(ProcessEvent(.closed))
    }

    /// Reports to the parent that this process is compensated.
    mutating func reportCompensated() {
        guard let parent = state.parent else { return }
        for call in state.earlierClaims + [parent.call] {
            emit(.report(ProcessState.Parent(process: parent.process, call: call, depth: parent.depth), .null))
        }
    }
}
