import CeleryWorker
import ChardMonitorModel

/// Pauses a periodic task.
struct PauseSchedule: Action {
    static let name = "schedule-pause"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.schedules(with: entry).pause(entry, BeatPause(reason: "by \(identity.name)"))
        return "\(entry) is paused. Its runs are skipped until you resume it."
    }
}

/// Resumes a periodic task.
struct ResumeSchedule: Action {
    static let name = "schedule-resume"

    let entry: String
    var subject: String { entry }

    init(_ form: ActionForm) throws(PageError) { entry = try form.text("entry") }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await monitor.schedules(with: entry).resume(entry)
        return "\(entry) is resumed and will run at its next scheduled time."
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
            "\(entry) was sent as \(try await monitor.schedules(with: entry).trigger(entry))."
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
        (entry, definition) = (try form.text("entry"), try form.text("definition"))
    }

    func run(_ monitor: Monitor, as identity: Identity) async throws -> String {
        try await tellingRefusals {
            let set = try await BeatControl(monitor.celery).set(entry, to: definition)
            return "Saved \(entry): \(ScheduleWords.text(set.schedule))."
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
        let control = try await monitor.schedules(with: entry)
        do {
            return try await control.delete(entry)
                ? "\(entry) is reset to its definition in queues.yaml." : "\(entry) is deleted."
        } catch let error as CeleryError {
            throw PageError.badRequest("\(error)")
        }
    }
}

extension Monitor {
    /// - Throws: `PageError` if the entry does not exist, or without Redis.
    fileprivate func schedules(with entry: String) async throws -> BeatControl {
        let control = try BeatControl(celery)
        guard try await control.entries().contains(where: { $0.name == entry }) else {
            throw PageError.notFound("there is no periodic task \(entry)")
        }
        return control
    }
}
