import CeleryWorker
import ChardMonitorModel

/// Pauses a periodic task.
struct PauseSchedule: Action {
    static let name = "schedule-pause"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.controlBeat(.change, entry) { control in
            try await control.pause(entry, BeatPause(reason: "by \(identity.name)"))
            return "\(entry) is paused. Its runs are skipped until you resume it."
        }
    }
}

/// Resumes a periodic task.
struct ResumeSchedule: Action {
    static let name = "schedule-resume"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.controlBeat(.change, entry) { control in
            try await control.resume(entry)
            return "\(entry) is resumed and will run at its next scheduled time."
        }
    }
}

/// Sends a periodic task now.
struct TriggerSchedule: Action {
    static let name = "schedule-trigger"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await tellingRefusals {
            try await monitor.controlBeat(.send, entry) { control in
                let id = try await control.trigger(entry)
                return "\(entry) was sent as \(id)."
            }
        }
    }
}

/// Creates or changes a periodic task.
struct SetSchedule: Action {
    static let name = "schedule-set"

    let entry: String
    private let definition: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) {
        entry = try form.text("entry")
        definition = try form.text("definition")
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await tellingRefusals {
            try await monitor.controlBeat(.change, entry, mayBeNew: true) { control in
                let saved = try await control.set(entry, to: definition)
                return "Saved \(entry): \(ScheduleWords.text(saved.schedule))."
            }
        }
    }
}

/// Removes the runtime settings of a periodic task.
struct DeleteSchedule: Action {
    static let name = "schedule-delete"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await tellingRefusals {
            try await monitor.controlBeat(.change, entry) { control in
                let isStillDefined = try await control.delete(entry)
                return isStillDefined ? "\(entry) is reset to its definition in queues.yaml." : "\(entry) is deleted."
            }
        }
    }
}

extension Monitor {
    /// Runs an operator's request on a periodic task, if the running beat would obey it.
    ///
    /// - Parameter work: Carries out the request, and returns the outcome for the operator.
    /// - Throws: `PageError` if the request cannot take effect or the entry does not exist.
    fileprivate func controlBeat(
        _ request: ScheduleOwnership.Request,
        _ entry: String,
        mayBeNew: Bool = false,
        _ work: (BeatControl) async throws -> String
    ) async throws -> String {
        let listing = try await withEvidence(try await BeatListing(celery)).listing
        if let rejection = listing.ownership.rejection(of: request, for: entry) {
            throw PageError.badRequest(rejection)
        }
        guard mayBeNew || listing.rows.contains(where: { $0.entry.name == entry }) else {
            throw PageError.notFound("there is no periodic task \(entry)")
        }

        let outcome = try await work(try BeatControl(celery))
        guard request == .change, let caveat = listing.ownership.owner(of: entry).caveat else { return outcome }
        return "\(outcome) \(caveat)"
    }
}
