import CeleryProtocol
import ChardStores
import Logging
import OrderedCollections

/// Reads and stores the facts from which `ScheduleOwnership` decides.
extension Celery {
    /// Gathers the facts about who sends the periodic tasks. A lock that cannot be read is not an error, because
    /// changes are stored in Redis even if the lock is elsewhere.
    package func scheduleOwnership() async throws -> ScheduleOwnership {
        let names = configuration.beat.entries.map(\.name)
        guard let beatStore else { return try await scheduleOwnership(of: names, isLeading: false) }
        let live = try await beatStore.liveEntries().keys
        let isLeading = try? await Beat.lock(self).holder() != nil
        return try await scheduleOwnership(of: names + live, isLeading: isLeading)
    }

    /// The ownership of the entries with these names. `isLeading` is nil if the lock cannot be read.
    func scheduleOwnership(of names: [String], isLeading: Bool?) async throws -> ScheduleOwnership {
        let app = configuration.python?.manifest
        let appEntries = app.map { manifest in Set(manifest.settings["beat"]?["entries"]?.mapValue?.keys ?? []) }
        let history = try await beatStore?.leadership()
        return ScheduleOwnership(
            appEntries: appEntries,
            ownEntries: Set(names).subtracting(appEntries ?? []),
            appReason: app?.celeryBeatReason,
            successorReason: history?.successor,
            isLeading: isLeading,
            hasLed: history?.hasLed ?? false
        )
    }

    /// Records that this process runs Celery's beat, if it does. Its command line may be the only place that says so.
    package func recordCeleryBeat() async {
        guard let app = configuration.python?.manifest, app.runsCeleryBeat, let reason = app.celeryBeatReason else {
            return
        }
        do {
            try await beatStore?.noteSuccessor(reason)
        } catch {
            logger.warning("cannot record in Redis that Celery's beat runs; the monitor may miss that: \(error)")
        }
    }

    private var beatStore: RedisBeatStore? {
        (results?.client).map { RedisBeatStore(client: $0, prefix: configuration.beatPrefix) }
    }
}
