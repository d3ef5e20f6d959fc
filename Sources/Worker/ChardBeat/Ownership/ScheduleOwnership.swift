import CeleryProtocol

/// Decides which beat sends each periodic task. Pure.
///
/// Plain `celery beat` leaves no trace, and its command line may name any scheduler. So an app's tasks count as Chard's
/// only once Chard's beat has led.
package struct ScheduleOwnership: Sendable {
    /// What an operator asks for.
    package enum Request: Sendable {
        case look
        /// Sends the task outside its schedule, which needs no beat.
        case send
        /// Stores something for Chard's beat to apply.
        case change
    }

    /// The names in the app's `beat_schedule`. Nil without an app.
    var appEntries: Set<String>?
    /// The other names: those of queues.yaml, and those that were set at run time.
    var ownEntries: Set<String> = []
    /// Why the app's settings need Celery's beat.
    var appReason: String?
    /// What shows that Celery's beat has been started since Chard's last took the lead.
    var successorReason: String?
    /// Nil if the lock cannot be read.
    var isLeading: Bool? = false
    var hasLed = false

    /// - Parameter name: Nil for the schedule as a whole, or for a task that does not exist yet.
    package func owner(of name: String? = nil) -> ScheduleOwner {
        // A beat without -A may send the entries of queues.yaml beside the app's scheduler.
        if let appReason, isLeading != true || isApps(name) { return .celery(reason: appReason) }
        if isLeading == true { return .chard }
        if let successorReason { return .celery(reason: successorReason) }
        if hasLed { return isLeading == nil ? .chard : .stopped }
        return appEntries == nil || isOwn(name) ? .notStarted : .unknown
    }

    /// The owner of the tasks that Chard's settings do not name.
    package var ownerOfUnlisted: ScheduleOwner { appReason.map { .celery(reason: $0) } ?? owner() }

    /// Why a request cannot take effect, and what to do instead. Nil if it can.
    package func rejection(of request: Request, for name: String) -> String? {
        let owner = owner(of: name)
        guard let explanation = owner.explanation, let alternative = owner.alternative else { return nil }
        // A deployment may set up its schedule before Chard's beat first starts. The caveat names the other case.
        if request == .change, owner == .unknown { return nil }
        if request == .change { return "\(name) was not changed. \(explanation) \(alternative)" }
        if isOwn(name) { return nil }
        guard isApps(name) else { return "Chard knows no periodic task \(name). \(owner.blindSpot ?? "")" }
        guard request == .send, owner != .unknown else { return nil }
        return """
            \(name) was not sent. \(explanation) Chard cannot send the entry as that beat would. Send its task with \
            `chard call`, or with the scheduler's own tools.
            """
    }

    /// - Throws: `CeleryError` if the request cannot take effect.
    package func check(_ request: Request, for name: String) throws(CeleryError) {
        if let rejection = rejection(of: request, for: name) { throw .notRunning(rejection) }
    }

    private func isApps(_ name: String?) -> Bool { name.flatMap { appEntries?.contains($0) } ?? false }

    private func isOwn(_ name: String?) -> Bool { name.map(ownEntries.contains) ?? false }
}
