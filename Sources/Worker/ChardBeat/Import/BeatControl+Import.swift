package import CeleryProtocol
import Foundation

/// What importing one periodic task would do.
package struct ImportPlan: Sendable {
    package enum Action: Sendable {
        case create, overwrite
        /// An entry of that name exists and stays.
        case keep(isEqual: Bool)
    }

    package var action: Action
    package var definition: CeleryMap
    /// The time from which the entry counts afterwards, if the import changes it.
    package var lastRun: Timestamp?
    /// What the user should know about the import.
    package var notes: [String]
    fileprivate var name: String
    /// The entry that applies afterwards.
    fileprivate var entry: BeatEntry
    /// Whether `lastRun` is the time of a real run.
    fileprivate var hasRun: Bool
}

extension BeatControl {
    /// Validates a periodic task of another scheduler, and compares it with the entry of that name. It changes nothing.
    package func plan(_ schedule: ForeignSchedule, overwrite: Bool) async throws -> ImportPlan {
        let name = schedule.name
        let definition = try schedule.definition.get()
        let imported = try await validate(definition, named: name).entry
        let args = definition["args"]?.arrayValue ?? []
        let kwargs = definition["kwargs"]?.mapValue ?? [:]
        guard imported.args == args, imported.kwargs == kwargs else {
            throw ForeignSchedule.Problem(description: "its arguments cannot be stored without changing them")
        }

        var plan = ImportPlan(
            action: .create,
            definition: definition,
            notes: schedule.notes,
            name: name,
            entry: imported,
            hasRun: schedule.hasRun
        )
        let existing = try await find(name)
        if let existing {
            reconcile(&plan, with: existing, overwrite: overwrite)
            // The old scheduler's last run says nothing about an entry that keeps another schedule.
            if case .keep = plan.action, existing.fingerprint != imported.fingerprint { return plan }
            // A run that Chard has sent is more recent than the old scheduler's.
            if try await hasBegunRun(of: name) { return plan }
        }

        guard let last = schedule.lastRun else { return plan }
        plan.lastRun = min(last, sender.now)
        if let note = try await overdueNote(for: plan.entry, lastRun: last, wasDisabled: existing?.isEnabled == false) {
            plan.notes.append(note)
        }
        return plan
    }

    /// Decides whether the imported entry replaces the existing one, and notes how they differ.
    private func reconcile(_ plan: inout ImportPlan, with existing: BeatEntry, overwrite: Bool) {
        let old = existing.definition(in: settings.zone)
        let new = plan.entry.definition(in: settings.zone)
        let differentKeys = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
        let different = differentKeys.sorted().joined(separator: ", ")

        if overwrite, !different.isEmpty {
            plan.action = .overwrite
            plan.notes.append("it replaces the existing entry, which differs in \(different)")
            return
        }
        plan.action = .keep(isEqual: different.isEmpty)
        plan.entry = existing
        plan.notes = []
        if !different.isEmpty {
            let location = existing.isLive ? "" : " in queues.yaml"
            plan.notes = ["the existing entry\(location) is kept; it differs in \(different). --overwrite replaces it"]
        }
    }

    private func hasBegunRun(of name: String) async throws -> Bool {
        guard let lastBegun = try await store.memory().begun[name] else { return false }
        return lastBegun != nil
    }

    /// What happens to a run that became due after the old scheduler's last one, or nil if none is due.
    private func overdueNote(for entry: BeatEntry, lastRun: Timestamp, wasDisabled: Bool) async throws -> String? {
        guard entry.isEnabled, let next = entry.next(after: lastRun, anchor: lastRun), next <= sender.now else {
            return nil
        }
        if let endTime = entry.endTime, endTime <= sender.now { return nil }

        let effect =
            if try await isPaused(entry.name) {
                ", but it is paused, so that run is skipped"
            } else if wasDisabled {
                ", but it was disabled, so that run is skipped"
            } else {
                " and will run at once"
            }
        return "it has been due since \(BeatListing.text(next, in: entry.zone))\(effect)"
    }

    /// Stores the entry and its last run, as the plan says.
    package func apply(_ plan: ImportPlan) async throws {
        if case .keep = plan.action {
            if let last = plan.lastRun { try await store.importLastRun(last, of: plan.entry) }
        } else {
            try await save(plan.definition, named: plan.name, lastRun: plan.lastRun)
        }
        if plan.hasRun, let last = plan.lastRun { try await store.noteImportedRun(last, of: plan.name) }
    }
}
