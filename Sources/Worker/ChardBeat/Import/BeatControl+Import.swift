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
    package var notes: [String]
    fileprivate var name: String
    /// The entry that applies afterwards.
    fileprivate var entry: BeatEntry
    fileprivate var hasRun: Bool
}

extension BeatControl {
    /// Validates a periodic task of another scheduler, and compares it with the entry of that name. Changes nothing.
    package func plan(_ schedule: ForeignSchedule, overwrite: Bool) async throws -> ImportPlan {
        let name = schedule.name
        let definition = try schedule.definition.get()
        let imported = try await prepare(definition, name).entry
        guard imported.args == definition["args"]?.arrayValue ?? [],
            imported.kwargs == definition["kwargs"]?.mapValue ?? [:]
        else { throw ForeignSchedule.Problem(description: "its arguments cannot be stored without changing them") }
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
            let old = existing.definition(in: settings.zone)
            let new = imported.definition(in: settings.zone)
            let different = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }.sorted().joined(separator: ", ")
            if overwrite, !different.isEmpty {
                plan.action = .overwrite
                plan.notes.append("it replaces the existing entry, which differs in \(different)")
            } else {
                plan.action = .keep(isEqual: different.isEmpty)
                plan.entry = existing
                let place = existing.isLive ? "" : " in queues.yaml"
                plan.notes =
                    different.isEmpty
                    ? [] : ["the existing entry\(place) is kept; it differs in \(different). --overwrite replaces it"]
                guard existing.fingerprint == imported.fingerprint else { return plan }
            }
        }
        // A run that Chard has sent is more recent than the old scheduler's.
        if case .create = plan.action {} else if try await store.memory().begun[name] ?? nil != nil { return plan }
        guard let last = schedule.lastRun else { return plan }
        plan.lastRun = min(last, sender.now)
        if plan.entry.isEnabled, let next = plan.entry.next(after: last, anchor: last), next <= sender.now,
            plan.entry.endTime.map({ $0 > sender.now }) != false
        {
            let effect =
                if try await isPaused(name) {
                    ", but it is paused, so that run is skipped"
                } else if existing?.isEnabled == false {
                    ", but it was disabled, so that run is skipped"
                } else {
                    " and will run at once"
                }
            plan.notes.append("it has been due since \(BeatListing.text(next, in: plan.entry.zone))\(effect)")
        }
        return plan
    }

    package func apply(_ plan: ImportPlan) async throws {
        if case .keep = plan.action {
            if let last = plan.lastRun { try await store.importLastRun(last, of: plan.entry) }
        } else {
            try await store(plan.definition, plan.name, lastRun: plan.lastRun)
        }
        if plan.hasRun, let last = plan.lastRun { try await store.noteImportedRun(last, of: plan.name) }
    }
}
