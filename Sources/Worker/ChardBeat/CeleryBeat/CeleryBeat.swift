import CeleryProtocol
import ChardIO
import ChardRedis
import ChardServices
import Foundation
import Logging
import OrderedCollections
import Synchronization

/// Supervises Celery's own beat, for an app whose periodic tasks Chard's beat cannot send.
///
/// The beat's process asks before it creates a scheduler, before each tick and before each send.
/// `python/chard_worker/_main/celery_beat.py` is the other side.
package final class CeleryBeat: Sendable {
    /// Sends a frame to the process. A frame with `null` answers no call, and wakes a sleeping scheduler.
    package typealias Reply = @Sendable (CeleryValue) -> Void

    /// The calls of the process. Only `started` and `sent` have no reply.
    private enum Call: String {
        case acquire, started, tick, send, sent
    }

    struct State {
        var sentRuns = 0
        var lastSent: Timestamp?
        /// Whether a run has been recorded, and is on its way to the broker.
        var isSending = false
        /// The entries that the store had at the start of the term.
        fileprivate var storedEntries: [String] = []
    }

    package let name: String
    let celery: Celery
    let lock: CeleryBeatLock
    let state = Mutex(State())
    private let recorder: CeleryBeatRecorder?
    private let reason: String
    /// The name under which the monitor shows this process.
    private let holder = "\(Hostname.full), pid \(ProcessInfo.processInfo.processIdentifier)"

    /// - Parameters:
    ///   - manifest: Describes the app, which must need Celery's beat.
    ///   - isSingle: Whether to run without a lock, because there is no other beat.
    /// - Throws: An error if the client for Consul or Kubernetes cannot be created.
    package init(_ celery: Celery, manifest: PythonManifest, isSingle: Bool = false) throws {
        self.celery = celery
        name = "beat-\(celery.processID)@\(Hostname.full)"
        recorder = CeleryBeatRecorder(celery)
        reason = manifest.celeryBeatReason ?? ""

        let configuration = celery.configuration
        let settings = configuration.beat
        let ownPrefix = "\(settings.keyPrefix)\(manifest.scheduleID):celery-beat:"
        let prefix = configuration.store.keyPrefix + ownPrefix
        let client = isSingle ? nil : celery.store?.client
        var leaderLock: (any LeaderLock)?
        if settings.lock == .redis {
            leaderLock = client.map { RedisLeaderLock(client: $0, prefix: prefix, ttl: settings.lockTTL) }
        } else if !isSingle {
            let lease = configuration.beatLease
            leaderLock = try celery.leaderLock(settings.lock, prefix: ownPrefix, ttl: settings.lockTTL, lease: lease)
        }

        lock = CeleryBeatLock(
            lock: leaderLock,
            store: client.map { RedisBeatStore(client: $0, prefix: prefix) },
            ttl: settings.lockTTL,
            logger: celery.logger,
            clock: celery.clock,
            isDenied: { error in
                if (error as? RedisError)?.serverError?.code == "NOPERM" { return true }
                await celery.checkStore()
                return celery.store == nil
            }
        )
    }

    /// Whether stopping the process now could lose a run.
    package var isSending: Bool { state.withLock { $0.isSending } }

    /// Answers the calls of one process, and releases the lock when they end.
    package func serve(_ calls: AsyncStream<CeleryValue>, reply: @escaping Reply) async {
        var termTasks: [Task<Void, Never>] = []
        for await call in calls {
            switch call["name"]?.stringValue.flatMap(Call.init) {
            case .acquire:
                await endTerm(termTasks)
                termTasks = [celery.clock.spawn { await self.lead(reply) }]
            case .started:
                termTasks.append(celery.clock.spawn { await self.reportRunning() })
                await recordSchedule(call["last_runs"]?.mapValue)
            case .tick:
                reply(.bool(await lock.permitsSending()))
            case .send:
                reply(.bool(await claim(call["entry"]?.stringValue ?? "", at: Self.time(call["time"]))))
            case .sent:
                recordRun(of: call["entry"]?.stringValue ?? "", id: call["id"]?.stringValue)
            case nil:
                celery.logger.error("beat: Celery's beat has made an unknown call")
            }
        }
        await endTerm(termTasks)
    }

    /// Waits for the lock, lets the scheduler start, and wakes it when the lock is lost.
    private func lead(_ reply: Reply) async {
        guard let grant = await lock.acquire() else { return }
        state.withLock { $0.storedEntries = Array(grant.lastRuns.keys) }
        // A scheduler that crashes at its start must appear as stopped, so this is recorded first.
        try? await recorder?.recordLeader(at: now, reason: reason)

        var lastRuns: CeleryMap = [:]
        for (entry, time) in grant.lastRuns { lastRuns[entry] = .int(Int(time.microsecondsSince1970)) }
        reply(["has_lock": .bool(grant.hasLock), "is_stale": .bool(grant.isStale), "last_runs": .map(lastRuns)])
        await lock.keep()
        reply(.null)
    }

    private func endTerm(_ tasks: [Task<Void, Never>]) async {
        for task in tasks { task.cancel() }
        for task in tasks { await task.value }
        state.withLock { $0.isSending = false }
        await lock.release()
    }

    /// Stores from when each entry counts, and deletes the entries that the app no longer has.
    private func recordSchedule(_ lastRuns: CeleryMap?) async {
        guard let lastRuns else { return }
        var runs: [String: Timestamp?] = [:]
        for entry in state.withLock({ $0.storedEntries }) { runs.updateValue(nil, forKey: entry) }
        for (entry, time) in lastRuns { runs.updateValue(Self.time(time), forKey: entry) }
        await lock.record(runs)
    }

    /// Returns whether the run may be sent. `time` is nil if the scheduler stores its last runs itself.
    private func claim(_ entry: String, at time: Timestamp?) async -> Bool {
        guard await lock.permitsSending() else { return false }
        state.withLock { $0.isSending = true }
        return await lock.record(time.map { [entry: $0] } ?? [:])
    }

    /// Counts a run, and adds it to the history of a listed entry. `id` is nil if the send has failed.
    private func recordRun(of entry: String, id: String?) {
        let time = now
        state.withLock { state in
            state.isSending = false
            guard id != nil else { return }
            state.sentRuns += 1
            state.lastSent = time
        }
        // A database may have any number of entries, and nothing would delete their histories.
        let isListed = celery.configuration.beat.entries.contains { $0.name == entry }
        guard let id, let recorder, isListed, lock.problem == nil else { return }
        celery.clock.spawn { try? await recorder.store.note(time, id: id, of: entry) }
    }

    /// Shows the monitor that the scheduler is running, until the task is cancelled. The lock reports Redis's failures.
    private func reportRunning() async {
        guard let recorder else { return }
        let ttl = celery.configuration.beat.lockTTL
        repeat {
            try? await recorder.recordRunning(holder, ttl: ttl)
            try? await recorder.recordLeader(at: now, reason: reason)
        } while (try? await celery.clock.sleep(for: ttl / 3)) != nil
        await celery.clock.spawn { [holder] in try? await recorder.recordEnd(of: holder) }.value
    }

    private var now: Timestamp { Timestamp(microsecondsSince1970: celery.clock.wallTime) }

    private static func time(_ value: CeleryValue?) -> Timestamp? {
        value?.intValue.map { Timestamp(microsecondsSince1970: Int64($0)) }
    }
}
