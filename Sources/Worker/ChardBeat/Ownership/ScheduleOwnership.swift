import CeleryProtocol

/// Decides which beat sends each periodic task, without any I/O.
package struct ScheduleOwnership: Sendable {
    /// What an operator asks for.
    package enum Request: Sendable {
        /// Shows the task.
        case look
        /// Sends the task outside its schedule, which needs no beat.
        case send
        /// Stores something for Chard's beat to apply.
        case change
    }

    /// The names in the app's `beat_schedule`, or nil without an app.
    var appEntries: Set<String>?
    /// The other names: those of queues.yaml, and those that were set at run time.
    var ownEntries: Set<String> = []
    /// Why the app's settings need Celery's beat.
    var appReason: String?
    /// What shows that Celery's beat has been started since Chard's last took the lead.
    var successorReason: String?
    /// Whether one of Chard's beats leads, or nil if the lock cannot be read.
    var isLeading: Bool? = false
    /// Whether one of Chard's beats has ever led.
    var hasLed = false

    /// The beat that sends a task.
    ///
    /// - Parameter name: The task's name, or nil for the schedule as a whole or for a task that does not exist yet.
    package func owner(of name: String? = nil) -> ScheduleOwner {
        // A beat without -A may send the entries of queues.yaml beside the app's scheduler.
        if let appReason, isLeading != true || isAppEntry(name) { return .celery(reason: appReason) }
        if isLeading == true { return .chard }
        if let successorReason { return .celery(reason: successorReason) }
        if hasLed { return isLeading == nil ? .chard : .stopped }
        return appEntries == nil || isOwnEntry(name) ? .notStarted : .unknown
    }

    /// The owner of the tasks that Chard's settings do not name.
    package var ownerOfUnlisted: ScheduleOwner { appReason.map { .celery(reason: $0) } ?? owner() }

    /// Why a request cannot take effect, and what to do instead. It is nil if the request can take effect.
    package func rejection(of request: Request, for name: String) -> String? {
        let owner = owner(of: name)
        guard let explanation = owner.explanation, let alternative = owner.alternative else { return nil }

        if request == .change {
            // A deployment may set up its schedule before Chard's beat first starts. The caveat names the other case.
            guard owner != .unknown else { return nil }
            return "\(name) was not changed. \(explanation) \(alternative)"
        }

        if isOwnEntry(name) { return nil }
        guard isAppEntry(name) else { return "Chard knows no periodic task \(name). \(owner.blindSpot ?? "")" }
        guard request == .send, owner != .unknown else { return nil }
        return """
            \(name) was not sent. \(explanation) Chard cannot send the entry as that beat would. Send its task with \
            `chard call`, or with the scheduler's own tools.
            """
    }

    /// Checks a request before it is carried out.
    ///
    /// - Throws: `CeleryError` if the request cannot take effect.
    package func check(_ request: Request, for name: String) throws(CeleryError) {
        if let rejection = rejection(of: request, for: name) { throw .notRunning(rejection) }
    }

    private func isAppEntry(_ name: String?) -> Bool { name.flatMap { appEntries?.contains($0) } ?? false }

    private func isOwnEntry(_ name: String?) -> Bool { name.map(ownEntries.contains) ?? false }
}
