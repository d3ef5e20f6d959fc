import CeleryProtocol

extension ProcessText {
    /// One line of a history, without the name of the step.
    ///
    /// - Parameter time: When it happened, in milliseconds since 1970.
    package static func text(_ event: ProcessEvent, in definition: ProcessDefinition, at time: Int) -> String {
        let (title, details) = summary(of: event, in: definition, at: time)
        return details.map { "\(title): \($0)" } ?? title
    }

    private static func summary(
        of event: ProcessEvent,
        in definition: ProcessDefinition,
        at time: Int
    ) -> (title: String, details: String?) {
        let value = event.value.flatMap { $0.isNull ? nil : json($0) }
        let error = event.text.map { Self.error($0, type: event.type) }
        let delay = event.until.map { duration($0 - time) }
        let retry = delay.map { ", retry in \($0)" } ?? ""
        return switch event.kind {
        case .started: (event.status == .queued ? "queued" : "started", event.value == [:] ? nil : value)
        case .admitted: ("left the queue", nil)
        case .began: (began(event.step.flatMap { definition[$0] }, delay: delay), nil)
        case .listed: ("evaluated its list", value)
        case .opened: ("started \(value ?? "0") \(event.value == 1 ? "item" : "items")", nil)
        case .ended: (event.text.map { "done (\($0))" } ?? "done", value)
        case .failed: ("failed\(retry)", error)
        case .lapsed: ("in doubt\(retry)", error)
        case .skipped: ("skipped", event.text)
        case .late: ("succeeded late", value)
        case .dismissed: (event.call == nil ? "counted as a duplicate" : "no longer in doubt, failed", nil)
        case .pinned: ("saved the values for its compensation", nil)
        case .retired: (fate(event.text), nil)
        case .held: ("succeeded twice, an operator must decide", nil)
        case .released: (event.former == nil ? "the delay is over" : fate(event.text), nil)
        case .repeated: ("round \(event.call ?? 1) begins", nil)
        case .signalled: ("received the signal \(event.text ?? "")", value)
        case .received: ("a step took the signal \(event.text ?? "")", nil)
        case .undoing: ("compensation begins", event.text)
        case .undoBegan: ("compensating", nil)
        case .undoFailed: ("compensation failed\(retry)", error)
        case .undoHalved: ("undo task done, the subprocess is next", nil)
        case .undone: ("compensated", nil)
        case .stuck: ("stuck", event.text)
        case .hastened: ("retried now", nil)
        case .reset: (delay.map { "starts again in \($0)" } ?? "reset", event.text)
        case .resumed: (event.status == .queued ? "queued again" : "resumed", nil)
        case .claimed: ("compensation requested by the parent process", nil)
        case .corrected: ("input changed", value)
        case .migrated: ("migrated to version \(event.text ?? "")", nil)
        case .dropped: ("removed by the migration", nil)
        case .noted: (event.text ?? "", nil)
        case .finishing: ("finally begins", nil)
        case .finished: (event.status?.rawValue ?? "completed", event.text ?? value)
        case .reopened: ("reopened for a late success", nil)
        case .closed: ("closed again", nil)
        }
    }

    /// The title for a step that begins. `delay` is the time until its timer or its timeout.
    private static func began(_ step: StepDefinition?, delay: String?) -> String {
        guard let step, !step.isCall, let awaited = awaited(by: step) else { return "started" }
        switch step.work {
        case .pause, .until: return "waiting \(delay ?? "0s")"
        default: return "waiting for \(awaited)" + (delay.map { ", at most \($0)" } ?? "")
        }
    }

    /// What happens to a former job, from the raw value of its fate.
    private static func fate(_ text: String?) -> String {
        text == FormerJob.Fate.unwanted.rawValue ? "will be compensated" : "kept, unless the process is compensated"
    }
}
