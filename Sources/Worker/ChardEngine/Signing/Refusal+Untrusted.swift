import CeleryProtocol

extension Admission.Refusal {
    /// The message may carry the ID of another task, so no state is stored, no event is sent and no errback runs.
    static func untrusted(_ reason: DeadLetterReason, _ why: String, task: String?, id: String?) -> Self {
        let label = [task, id].map { UntrustedMessage.quoted($0 ?? "") }
        let advice =
            switch reason {
            case .tooOld: "if it has not run yet, send it back with `chard dead requeue`"
            case .replay: "find out which user of the broker published it"
            default: "check the signing settings of its producer"
            }
        return Self(reason: reason, text: "Rejected the task \(label[0]) with ID \(label[1]): \(why).", advice: advice)
    }

    static func untrusted(_ reason: DeadLetterReason, _ why: String, _ message: TaskMessage) -> Self {
        untrusted(reason, why, task: message.task, id: message.id)
    }

    var isUntrusted: Bool { reason == .signature || reason == .replay || reason == .tooOld }
}
