import CeleryProtocol
import ChardTestSettings
import Logging
import Synchronization
import Testing

@testable import ChardBeat
@testable import ChardClient

/// An import that lands between any two requests of a beat that is reading its entries, on a real Redis.
@Suite(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
struct ImportDuringTermTests {
    /// The settings of the entry before the import: none, the same schedule, another one, and disabled.
    @Test(arguments: [
        "", "e: {task: t, schedule: 30d}", "e: {task: t, schedule: 7d}", "e: {task: t, schedule: 30d, enabled: false}",
    ])
    func theImportedLastRunIsKept(entries: String) async throws {
        for request in 1... {
            let celery = Celery(
                configuration: try WorkerConfiguration.parse(
                    """
                    broker: {url: '\(try #require(ServersUnderTest.redis))'}
                    result_backend: {url: '\(try #require(ServersUnderTest.redis))'}
                    beat: {key_prefix: '\(ServersUnderTest.name()):', entries: {\(entries)}}
                    """
                ),
                logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
            )
            let control = try BeatControl(celery)
            let last = Timestamp(microsecondsSince1970: control.sender.now.microsecondsSince1970 - 86_400_000_000)
            let schedule = ForeignSchedule(
                name: "e",
                definition: .success(["task": "t", "schedule": "30d"]),
                lastRun: last
            )
            // Left from an earlier schedule, so that the beat has something to reset or forget.
            try await control.store.importLastRun(
                last.advanced(by: .seconds(-1)),
                of: BeatEntry("e", definition: "{task: t, schedule: 1d}", in: control.settings.zone)
            )
            let store = InterruptedStore(control.store, before: request) {
                try await control.apply(control.plan(schedule, overwrite: true))
            }
            let lock = SingleLeaderLock()
            let lease = LeaderLease(token: "t", fence: 1, validUntil: .now + .seconds(300))
            let keeper = LeaseKeeper(lease, lock: lock, troubles: FailureTracker(logger: celery.logger))
            var term = try await BeatTerm(Beat(celery, lock: lock, store: store), keeper)
            let hasImported = store.wasInterrupted
            if hasImported {
                _ = try await term.tick()
                #expect(try await control.store.memory().last["e"]?.time == last, "before request \(request)")
            }
            celery.close()
            guard hasImported else {
                #expect(request > 3)
                return
            }
        }
    }
}

/// Runs `work` before one of the requests.
private final class InterruptedStore: BeatStore {
    private let store: RedisBeatStore
    private let remaining: Atomic<Int>
    private let work: @Sendable () async throws -> Void

    init(_ store: RedisBeatStore, before request: Int, _ work: @escaping @Sendable () async throws -> Void) {
        self.store = store
        self.work = work
        remaining = Atomic(request)
    }

    var wasInterrupted: Bool { remaining.load(ordering: .relaxed) <= 0 }

    private func next() async throws -> RedisBeatStore {
        if remaining.subtract(1, ordering: .relaxed).newValue == 0 { try await work() }
        return store
    }

    func begin(_ lease: LeaderLease) async throws -> BeatMemory { try await next().begin(lease) }

    func claim(_ entry: String, at time: Timestamp, fingerprint: String, lease: LeaderLease) async throws -> Bool {
        try await next().claim(entry, at: time, fingerprint: fingerprint, lease: lease)
    }

    func confirm(_ entry: String, at time: Timestamp) async throws { try await next().confirm(entry, at: time) }

    func reset(
        _ entry: String,
        to time: Timestamp,
        fingerprint: String,
        importMark: String?,
        lease: LeaderLease
    ) async throws {
        try await next().reset(entry, to: time, fingerprint: fingerprint, importMark: importMark, lease: lease)
    }

    func forget(_ entry: String, importMark: String?, lease: LeaderLease) async throws {
        try await next().forget(entry, importMark: importMark, lease: lease)
    }

    func pauses() async throws -> [String: BeatPause] { try await next().pauses() }
    func liveEntries() async throws -> [String: String] { try await next().liveEntries() }
    func importMark() async throws -> String? { try await next().importMark() }
    func currentRun(of entry: String) async throws -> String? { try await next().currentRun(of: entry) }

    func swapCurrentRun(of entry: String, from old: String?, to new: String?) async throws -> Bool {
        try await next().swapCurrentRun(of: entry, from: old, to: new)
    }

    func allGrids(of entry: String) async throws -> [IntervalGrid] { try await next().allGrids(of: entry) }
    func add(_ grid: IntervalGrid, of entry: String) async throws { try await next().add(grid, of: entry) }
    func memory() async throws -> BeatMemory { try await next().memory() }
}
