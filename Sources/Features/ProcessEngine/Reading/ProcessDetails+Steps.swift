import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

extension ProcessDetails {
    /// A report for each step, in the order of the definition.
    package var steps: [StepReport] {
        let attempts = Dictionary(grouping: attempts(), by: \.job.step)
        return definition.steps.map { step in
            let stepState = state.steps[step.name] ?? StepState()
            let runs = attempts[step.name] ?? []
            let formerJobs = state.formerJobs.values.filter { $0.job.step == step.name }
            let jobs = [stepState.job] + stepState.items + formerJobs.map(\.state)
            let undoing = jobs.filter { $0.status == .undoing || $0.status == .undoResting }
            let makesCalls = ["task", "map", "process"].contains(step.kind)
            return StepReport(
                definition: step,
                state: stepState,
                attempts: makesCalls ? runs.filter { !$0.isCompensation } : [],
                runs: runs,
                hasExtraSuccess: state.outcome == nil && formerJobs.contains { $0.fate == .held },
                isCompensating: !undoing.isEmpty,
                undoError: undoing.first { $0.status == .undoResting }?.error
            )
        }
    }

    /// The approvals that the process waits for.
    package var approvals: [WaitingApproval] {
        func time(_ milliseconds: Int) -> Timestamp { Timestamp(microsecondsSince1970: Int64(milliseconds) * 1000) }
        return OpenApproval.all(in: state, definition).map {
            WaitingApproval(
                process: summary,
                step: $0.step,
                role: $0.role,
                since: $0.began.map(time) ?? summary.started,
                until: $0.until.map(time)
            )
        }
    }

    /// All attempts, from the history, because the state keeps only those that still matter.
    private func attempts() -> [StepReport.Attempt] {
        var log = AttemptLog(process: summary.id)
        for change in changes {
            for event in change.events { log.apply(event, at: Int(change.time.microsecondsSince1970 / 1000)) }
        }
        return Array(log.attempts.values)
    }
}
