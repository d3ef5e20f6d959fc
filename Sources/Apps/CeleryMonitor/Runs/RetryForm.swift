import CeleryProtocol
import CeleryWorker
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
        /// Its worker, if that is offline and so cannot say whether it still runs the task.
        var silentWorker: String?
        /// The options that are copied, such as `priority 5`.
        var copiedOptions: String?
    }

    var copy: Copy?
    /// The step that its process retries.
    var retriedStep: String?
    /// Retrying is the obvious next action only after a failure.
    var isPrimary: Bool

    /// nil if the task cannot be retried.
    init?(_ plan: RetryPlan, _ task: TaskRecord, _ stored: ResultMeta?, _ monitor: Monitor) async {
        isPrimary = task.state == "FAILURE" || task.lost != nil
        switch plan {
        case .refused: return nil
        case .step(_, let step): retriedStep = step
        case .copy(let repetition, let warning, _):
            let queue = await monitor.retryQueue(of: task, stored, waits: false)
            var copy = Copy(
                previewName: repetition.name,
                previewQueue: queue.known,
                previewValues: KeyValues(
                    args: repetition.args,
                    kwargs: repetition.kwargs,
                    of: repetition.name,
                    monitor.redaction
                ),
                previewOrigin: repetition.origin,
                isFromEvent: repetition.isFromEvent,
                lostWarning: warning
            )
            if warning != nil, warning != RetryPlan.vanished, task.worker.flatMap(monitor.fleet.worker)?.isAlive != true
            {
                copy.silentWorker = task.worker ?? "its worker"
            }
            copy.copiedOptions = repetition.options?.fields.map { "\($0) \(PythonRepr.str($1))" }.joined(
                separator: ", "
            )
            if case .unknown(let guess, let choices) = queue {
                copy.queueGuess = guess ?? ""
                copy.queueChoices = Array(choices.prefix(200))
            }
            self.copy = copy
        }
    }
}
