import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// The form behind the Retry button of a task's page, which says what a retry will do.
struct RetryForm: Sendable {
    struct Copy: Sendable {
        var previewName: String
        /// nil: the form asks for it.
        var previewQueue: String?
        var queueGuess = ""
        var queueChoices: [String] = []
        var previewValues: KeyValues?
        var previewOrigin: String
        var isFromEvent: Bool
        /// The task may still be running.
        var lostWarning: String?
    }

    var copy: Copy?
    /// The step that its process retries.
    var retriedStep: String?
    /// Retrying is the obvious next action only after a failure.
    var isPrimary: Bool

    /// nil if the task cannot be retried.
    init?(_ plan: RetryPlan, _ task: TaskRecord, _ stored: ResultMeta?, _ monitor: Monitor) async {
        isPrimary = task.state == "FAILURE"
        switch plan {
        case .refused: return nil
        case .step(_, let step): retriedStep = step
        case .copy(let repetition, let warning):
            let queue = await monitor.retryQueue(of: task, stored, waits: false)
            let keywords = monitor.redaction.value(.map(repetition.kwargs)).mapValue ?? [:]
            var copy = Copy(
                previewName: repetition.name,
                previewQueue: queue.known,
                previewValues: KeyValues(
                    args: PythonRepr.arguments(repetition.args.map { monitor.redaction.value($0) }, maxLength: 2000),
                    kwargs: PythonRepr.keywords(keywords, maxLength: 2000)
                ),
                previewOrigin: repetition.origin,
                isFromEvent: repetition.isFromEvent,
                lostWarning: warning
            )
            if case .unknown(let guess, let choices) = queue {
                (copy.queueGuess, copy.queueChoices) = (guess ?? "", Array(choices.prefix(200)))
            }
            self.copy = copy
        }
    }
}
