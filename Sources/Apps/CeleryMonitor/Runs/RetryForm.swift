import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// The form behind the Retry button of a task's page, which says what a retry will do.
struct RetryForm: Sendable {
    /// The preview of the new task that a retry sends.
    struct Copy: Sendable {
        var previewName: String
        /// The queue of the new task. If it is nil, the form asks for one.
        var previewQueue: String?
        var queueGuess = ""
        var queueChoices: [String] = []
        var previewValues: KeyValues?
        /// Whether the task's own message is sent. Otherwise the task is made from its stored result.
        var isOriginal: Bool
        /// The warning that the task may have run, which the operator must confirm.
        var lostWarning: String?
        /// The task's worker, if it is offline and so cannot say whether it still runs the task.
        var silentWorker: String?
        /// The options that are copied, such as `priority 5`.
        var copiedOptions: String?
    }

    var copy: Copy?
    /// The name of the step, if the task is retried through its durable process.
    var retriedStep: String?
    /// Whether the button is highlighted. Retrying is the obvious next action only after a failure.
    var isPrimary: Bool

    /// Returns nil if the task cannot be retried.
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
                previewValues: Self.preview(repetition, monitor.redaction),
                isOriginal: repetition.original != nil,
                lostWarning: warning?.text
            )

            let mayStillRun = warning?.isOutcomeInDoubt == true
            if mayStillRun, task.worker.flatMap(monitor.fleet.worker)?.isAlive != true {
                copy.silentWorker = task.worker ?? "its worker"
            }
            let options = repetition.options?.fields.map { name, value in "\(name) \(PythonRepr.str(value))" }
            copy.copiedOptions = options?.joined(separator: ", ")
            if case .unknown(let guess, let choices) = queue {
                copy.queueGuess = guess ?? ""
                copy.queueChoices = Array(choices.prefix(200))
            }
            self.copy = copy
        }
    }

    /// An original message's arguments are not shown, because its sender may have hidden them with `argsrepr`.
    private static func preview(_ repetition: TaskRepetition, _ redaction: Redaction) -> KeyValues? {
        guard repetition.original == nil, let (args, kwargs) = repetition.arguments else { return nil }
        let hiding = redaction.hidingSecrets(args: .array(args), kwargs: .map(kwargs), of: repetition.name)
        return KeyValues(args: args, kwargs: kwargs, of: repetition.name, hiding)
    }
}
