import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardMemory
import ChardMonitorModel
import ChardTestClock
import ChardTestHistory
import Logging
import OrderedCollections
import Synchronization
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardDeadLetters
@testable import ChardHistory

/// Parts of a real monitor with its default settings, on a virtual clock.
struct MonitorTimingTests {
    private let clock = VirtualClock()
    private let logger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }

    /// Only `error-rate` is enabled, because other rules ask the broker.
    private func monitor(_ change: (inout MonitorSettings) -> Void = { _ in }) throws -> Monitor {
        var settings = MonitorSettings()
        settings.history.path = ":memory:"
        change(&settings)
        for name in settings.alerts.rules.keys { settings.alerts.rules[name]?.isEnabled = name == ErrorRateRule.name }
        let stores = MemoryLink(to: MemoryServers(clock: clock)).stores()
        let celery = Celery(configuration: WorkerConfiguration(), logger: logger, stores: stores)
        return try MonitorServer(celery: celery, settings: settings, shards: nil, logger: logger) { _ in }.monitor
    }

    /// Evaluates the rules from now on, with a task that has just failed. The evaluation at 5 s is the first to see it.
    private func watchFailure(_ monitor: Monitor) async throws -> Task<Void, Never> {
        try await monitor.history.add([Fixture.event("failed", "1", at: monitor.now)], now: monitor.now)
        return clock.spawn { await monitor.watchAlerts() }
    }

    // MARK: Alerts

    @Test func anAlertFiresAfterItsTimeAndResolves30SecondsAfterItsCause() async throws {
        let monitor = try monitor()
        let loop = try await watchFailure(monitor)
        defer { loop.cancel() }
        #expect(try await clock.around(.seconds(5), loops: 1) { monitor.alerts.pending.count } == [0, 1])
        #expect(try await clock.around(.seconds(305), loops: 1) { monitor.alerts.firing.count } == [0, 1])
        #expect(try await clock.around(.seconds(310), loops: 1) { monitor.alerts.ongoing.count } == [1, 0])
        #expect(try await clock.around(.seconds(340), loops: 1) { monitor.alerts.firing.count } == [1, 0])
    }

    /// Failures are counted in spans of 10 s, and this one's span ends at 10 s.
    @Test func aFailureCountsForAMinuteAtLeast() async throws {
        let monitor = try monitor { $0.alerts.rules[ErrorRateRule.name]?.hold = 0 }
        let loop = try await watchFailure(monitor)
        defer { loop.cancel() }
        #expect(try await clock.around(.seconds(5), loops: 1) { monitor.alerts.ongoing.count } == [0, 1])
        #expect(try await clock.around(.seconds(70), loops: 1) { monitor.alerts.ongoing.count } == [1, 0])
    }

    @Test func aSilenceEndsAtItsTime() async throws {
        let monitor = try monitor { $0.alerts.rules[ErrorRateRule.name]?.hold = 0 }
        let loop = try await watchFailure(monitor)
        defer { loop.cancel() }
        try await clock.advance(by: .seconds(5), loops: 1)
        let silence = AlertSilence(rule: ErrorRateRule.name, subject: "", until: monitor.now + 17, who: "ann")
        try await monitor.alerts.silence(silence)
        #expect(try await clock.around(.seconds(22), loops: 1) { monitor.alerts.open.count } == [0, 1])
    }

    /// The table in docs/operate/alerts.md, in seconds.
    private static let holds: [String: Double] = [
        "dependency": 30, "error-rate": 300, "oldest-message": 60, "parked-tasks": 300, "no-consumer": 60,
        "worker-lost": 10, "worker-cpu": 300, "worker-memory": 300, "cache-hits": 900, "broker-node": 10,
        "broker-silent": 60, "service-health": 30, "certificate-expiry": 60, "autoscaler-limit": 60,
        "task-failing": 60, "worker-failing": 60, "task-stuck": 60, "queue-stalled": 60, "task-memory": 60,
        "task-lost": 60,
        "task-slow": 60, "task-missing": 60,
    ]

    @Test func everyRuleFiresOnceAfterItsDocumentedTime() {
        let reading = AlertReading(subject: "", value: 1, level: .bad, text: "", advice: "")
        for rule in AlertRules.all where !rule.isEvent {
            var states = AlertStates(resolveAfter: 30)
            let name = rule.name
            let hold = Self.holds[rule.name] ?? 0
            let times = (hold > 0 ? [0, hold - 0.001] : []) + [hold, hold + 86_400]
            let fired = times.filter { !states.step(rule, rule.defaults, [reading], now: $0).fired.isEmpty }
            #expect(fired == [hold], "\(name)")
        }
    }

    private final class BrokenNotifier: AlertNotifier {
        let name = "broken"
        let destination = ""
        let attempts = Mutex<[Int]>([])
        private let clock: VirtualClock

        init(_ clock: VirtualClock) { self.clock = clock }

        func send(_ notice: AlertNotice) throws -> String? {
            attempts.withLock { $0.append(Int(clock.elapsed)) }
            throw AlertDeliveryError("HTTP 503")
        }
    }

    @Test func aNotificationIsRetriedWithBackoffForAnHour() async throws {
        let notifier = BrokenNotifier(clock)
        let post = AlertPost([AlertReceiver(notifier: notifier, name: notifier.name)], logger: logger, clock: clock)
        let loop = clock.spawn { await post.run { _, _ in } }
        defer { loop.cancel() }
        post.tell([notifier.name: AlertNotice(testAt: clock.seconds)])
        #expect(try await clock.around(.seconds(3603)) { post.status[0].lost } == [0, 1])
        try await clock.advance(by: .seconds(600))
        let seconds = [0, 1, 3, 7, 15, 31] + Array(stride(from: 63, through: 3603, by: 60))
        #expect(notifier.attempts.withLock { $0 } == seconds.map { $0 * 1000 })
    }

    // MARK: Workers and retention

    private func heartbeat(_ monitor: Monitor) {
        monitor.fleet.hear([["type": "worker-heartbeat", "hostname": "w", "freq": 2]], now: monitor.now)
    }

    @Test func aWorkerIsLostAfterTwoHeartbeatIntervals() async throws {
        let monitor = try monitor()
        heartbeat(monitor)
        let lost = try await clock.around(.seconds(4)) {
            var inputs = AlertInputs(now: monitor.now)
            inputs.workers = monitor.fleet.workers
            return WorkerLostRule.readings(inputs, WorkerLostRule.defaults)?.map(\.level)
        }
        #expect(lost == [[], [.bad]])
    }

    @Test func silenceCountsFromTheEndOfTheMonitorsOwnOutage() async throws {
        let monitor = try monitor()
        heartbeat(monitor)
        monitor.fleet.deafen()
        try await clock.advance(by: .seconds(100))
        monitor.fleet.listen()
        #expect(try await clock.around(.seconds(104)) { monitor.fleet.worker("w")?.isAlive } == [true, false])
    }

    /// The list is checked every 2 s.
    @Test func aDeadWorkerIsForgottenAtTheFirstCheckAfterItsTime() async throws {
        let monitor = try monitor { $0.history.forgetWorkersAfter = .seconds(60) }
        heartbeat(monitor)
        let watch = FleetWatch(monitor: monitor)
        let loop = clock.spawn { await watch.run() }
        defer { loop.cancel() }
        #expect(try await clock.around(.seconds(62), loops: 1) { monitor.fleet.workers.count } == [1, 0])
    }

    /// The history is pruned every 5 s.
    @Test func aTaskIsDeletedAtTheFirstPruningAfterItsMaximumAge() async throws {
        let monitor = try monitor { $0.history.maxAge = .seconds(100) }
        let events = [Fixture.event("failed", "1", at: monitor.now - 0.001), Fixture.event("failed", "2")]
        try await monitor.history.add(events, now: monitor.now)
        let loop = clock.spawn { await HistoryKeeper(history: monitor.history, celery: monitor.celery).run() }
        defer { loop.cancel() }
        func count() async throws -> Int {
            try await monitor.history.tasks(TaskFilter(), after: nil, limit: 5).tasks.count
        }
        #expect(try await clock.around(.seconds(100), loops: 1, count) == [2, 1])
        #expect(try await clock.around(.seconds(105), loops: 1, count) == [1, 0])
    }

    // MARK: Logins and actions

    @Test func afterTenFailedLoginsAnAddressWaitsSixSeconds() async throws {
        let monitor = try monitor()
        let failures = Gatekeeper(monitor: monitor, sessions: Sessions()).failures
        #expect((0..<11).map { _ in failures.take("a", now: monitor.now) == nil }.count { $0 } == 10)
        #expect(try await clock.around(.seconds(6)) { failures.wait("a", now: monitor.now) == nil } == [false, true])
    }

    @Test func aRequestCountsOnceForThreeSeconds() async throws {
        let recent = RecentRequests(clock: clock)
        _ = try await recent.once(["a"]) { "First." }
        let replies = try await clock.around(.seconds(3)) { try await recent.once(["a"]) { "Second." } }
        #expect(replies == ["First. The repeated request was ignored.", "Second."])
    }

    /// The broker takes 100 ms for the batch, which is part of the time.
    @Test(arguments: [(1.0, 1, 1000), (20, 5, 250), (400, 50, 125)] as [(Double, Int, Int)])
    func deadLettersAreRequeuedInBatchesAtTheirRate(rate: Double, size: Int, time: Int) async throws {
        let order = DeadOrder(queue: "q.dead", selection: .all, deed: .requeue(nil), rate: rate, who: "ann")
        let job = DeadJob(id: 1, order: order, deliveryLimit: nil, envelopes: nil, clock: clock)
        let begin = clock.now
        let isDone = Flag()
        try await clock.advance(by: .milliseconds(100))
        clock.spawn {
            await job.keepRate(after: job.batchSize, since: begin)
            isDone.value.store(true, ordering: .relaxed)
        }
        #expect(job.batchSize == size)
        #expect(try await clock.around(.milliseconds(time)) { isDone.value.load(ordering: .relaxed) } == [false, true])
    }

    private final class Flag: Sendable { let value = Atomic(false) }
}
