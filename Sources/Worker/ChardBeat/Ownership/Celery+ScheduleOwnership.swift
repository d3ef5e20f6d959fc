import CeleryProtocol
import ChardStores
import OrderedCollections

/// Reads the facts from which `ScheduleOwnership` decides.
extension Celery {
    /// Gathers the facts about who sends the periodic tasks. A lock that cannot be read is not an error, because
    /// changes are stored in Redis even if the lock is elsewhere.
    package func scheduleOwnership() async throws -> ScheduleOwnership {
        let names = configuration.beat.entries.map(\.name)
        guard let beatStore else { return try await scheduleOwnership(of: names, isLeading: false) }
        let live = try await beatStore.liveEntries().keys
        let isLeading = try? await leaderOfOwnBeat(beside: celeryBeatRecord()) != nil
        return try await scheduleOwnership(of: names + live, isLeading: isLeading)
    }

    /// What is recorded about Celery's beat under `chard`.
    func celeryBeatRecord() async throws -> CeleryBeatRecord? {
        await checkStore()
        return try await CeleryBeatRecorder(self)?.read()
    }

    /// The host and process of Chard's leading beat. A Kubernetes Lease is shared with Celery's beat.
    func leaderOfOwnBeat(beside record: CeleryBeatRecord?) async throws -> String? {
        let holder = try await Beat.lock(self).holder()
        return configuration.beat.lock == .kubernetes && record != nil ? nil : holder
    }

    /// The ownership of the entries with these names. `isLeading` is nil if the lock cannot be read.
    func scheduleOwnership(of names: [String], isLeading: Bool?) async throws -> ScheduleOwnership {
        let app = configuration.python?.manifest
        let appEntries = app.map { manifest in Set(manifest.settings["beat"]?["entries"]?.mapValue?.keys ?? []) }
        await checkStore()
        let history = try await CeleryBeatRecorder(self)?.store.leadership()
        return ScheduleOwnership(
            appEntries: appEntries,
            ownEntries: Set(names).subtracting(appEntries ?? []),
            appReason: app?.celeryBeatReason,
            successorReason: history?.successor,
            isLeading: isLeading,
            hasLed: history?.hasLed ?? false
        )
    }

    private var beatStore: RedisBeatStore? {
        (results?.client).map { RedisBeatStore(client: $0, prefix: configuration.beatPrefix) }
    }
}
