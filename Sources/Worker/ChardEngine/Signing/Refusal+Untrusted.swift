import CeleryProtocol

extension Admission.Refusal {
    /// The rejection of a message that fails the signing checks. The message may carry the ID of another task, so no
    /// state is stored, no event is sent and no errback runs.
    static func untrusted(_ reason: DeadLetterReason, _ why: String, task: String?, id: String?) -> Self {
        let quotedTask = UntrustedMessage.quoted(task ?? "")
        let quotedID = UntrustedMessage.quoted(id ?? "")
        let advice =
            switch reason {
            case .tooOld: "if it has not run yet, send it back with `chard dead requeue`"
            case .replay: "find out which user of the broker published it"
            default: "check the signing settings of its producer"
            }
        return Self(
            reason: reason,
            text: "Rejected the task \(quotedTask) with ID \(quotedID): \(why).",
            advice: advice
        )
    }

    static func untrusted(_ reason: DeadLetterReason, _ why: String, _ message: TaskMessage) -> Self {
        untrusted(reason, why, task: message.task, id: message.id)
    }

    var isUntrusted: Bool { reason == .signature || reason == .replay || reason == .tooOld }
}
