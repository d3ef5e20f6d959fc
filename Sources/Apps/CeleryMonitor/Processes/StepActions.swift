import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// What an operator can do about a step that holds up its process.
struct StepActions: Sendable {
    var stepName: String
    var stepQuery: String
    var problem: String
    var canSkip: Bool
    var canRetryStep: Bool
    /// Whether an extra success must be kept or compensated.
    var canChoose: Bool

    /// Returns nil if the step needs nothing from an operator.
    init?(_ step: StepReport, _ details: ProcessDetails) {
        let job = step.state.job
        let isStuck = details.summary.status == .stuck
        let isHandled =
            step.definition.isOptional
            || step.definition.catches.contains { ErrorType.matches(job.errorType, $0.pattern) }
        let hasUnhandledFailure = details.state.outcome == nil && job.status == .failed && !isHandled
        let isBlocking = isStuck && (job.status == .resting || hasUnhandledFailure)

        canChoose = step.hasExtraSuccess
        canSkip = !canChoose && (isBlocking || step.isCompensating)
        canRetryStep = !canChoose && (isBlocking || step.undoError != nil)
        guard canChoose || canSkip || canRetryStep else { return nil }

        stepName = step.name
        stepQuery = RunView().query { $0.step = step.name }
        let error = ProcessFormat.error(of: step).map { Format.short($0, 300) }
        problem = canChoose ? "succeeded twice" : error ?? "is being compensated"
    }
}
