import CeleryWorker
import ChardAdmin
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardHistory
@testable import ChardMonitorModel

struct DependencyTests {
    private static let now = 1_800_000_000.0
    private static let server = Dependency.Server(address: "here", subject: "Redis", advice: "Start it.")
    private static let denied = DependencyCondition.failing("access denied", "Redis denies access.")

    private static func redis(_ results: DependencyCondition...) -> DependencyStatus {
        var status = DependencyStatus(Dependency(.redis, "Redis", server: server) { .ok() })
        for result in results { status.record(result, now: now) }
        return status
    }

    private static func alert(_ rule: String, _ subject: String = "", text: String = "symptom") -> FiringAlert {
        FiringAlert(
            rule: rule,
            subject: subject,
            severity: rule == OldestMessageRule.name ? .warning : .critical,
            text: text,
            advice: "",
            since: now + 5,
            isAcknowledged: false
        )
    }

    private static func verdict(
        _ dependencies: [DependencyStatus],
        _ findings: [Finding] = [],
        _ alerts: [FiringAlert] = []
    ) -> Verdict {
        let all = dependencies.compactMap(\.finding) + findings
        let incidents = Incidents(findings: all, alerts: alerts, silences: [], now: now)
        return Verdict(incidents, dependencies: dependencies, workers: 1, now: now)
    }

    // MARK: States

    @Test func aProblemNeedsTwoChecksAndEndsWithOne() {
        #expect(Self.redis(.ok(), Self.denied).condition.state == .ok)
        #expect(Self.redis(.ok(), Self.denied, .ok(), Self.denied).condition.state == .ok)
        #expect(Self.redis(.ok(), Self.denied, Self.denied, Self.denied).condition.state == .failing)
        #expect(Self.redis(Self.denied, Self.denied, .ok()).condition.state == .ok)
    }

    @Test func unknownIsNotGreen() {
        #expect(Self.verdict([Self.redis(.ok())]).verdictClass == "good")
        #expect(Self.verdict([Self.redis()]).verdictTitle == "Not checked: Redis")
        let stale = DependencyStatus.shown([Self.redis(.ok())], now: Self.now + 60)
        #expect(Self.verdict(stale).verdictClass == "unknown")
    }

    @Test func aDependencyOfASickOneIsNoSecondCause() {
        var dependency = Dependency(.init("beat"), "Beat") { .ok() }
        dependency.needs = [.redis]
        var beat = DependencyStatus(dependency)
        for _ in 1...2 { beat.record(.failing("not running", "No beat is running."), now: Self.now) }
        let shown = DependencyStatus.shown([Self.redis(Self.denied, Self.denied), beat], now: Self.now)
        #expect(shown.map(\.condition.state) == [.failing, .unknown])
    }

    @Test func unknownDoesNotEndAnAlert() throws {
        var inputs = AlertInputs(now: Self.now)
        inputs.dependencies = [Self.redis(Self.denied, Self.denied)]
        let rule: any AlertRule.Type = DependencyRule.self
        var states = AlertStates(resolveAfter: 0)
        let settings = AlertRuleSettings(hold: 0, severity: .critical)
        let changes = states.step(rule, settings, rule.readings(inputs, settings), now: Self.now)
        let alert = try #require(changes.fired.first)
        #expect(alert.subject == "redis" && alert.text == "Redis denies access")
        inputs.dependencies = [Self.redis()]
        let endsWhileUnknown = rule.mayEnd(alert, inputs, settings)
        #expect(!endsWhileUnknown)
        inputs.dependencies = [Self.redis(.ok())]
        #expect(DependencyRule.mayEnd(alert, inputs, settings))
    }

    // MARK: The headline

    @Test func theCauseIsTheHeadlineAndNewerSymptomsAreFolded() {
        let alerts = [Self.alert(ErrorRateRule.name), Self.alert(OldestMessageRule.name, "a"), Self.alert("redis-lag")]
        let verdict = Self.verdict([Self.redis(Self.denied, Self.denied)], [], alerts)
        #expect(verdict.verdictTitle == "Redis denies access")
        #expect(verdict.effects.count == 2 && verdict.findings.count == 1)
    }

    @Test func olderProblemsAreNotEffects() throws {
        let situation = FindingsTests.situation {
            $0.broker.queues.append(FindingsTests.queue("orders.dead") { $0.ready = 1 })
            $0.deadBefore = ["orders.dead": 0]
            $0.deadGrown = ["orders.dead": Self.now - 200]
        }
        var counts = RecentAttempts()
        var task = TaskRecord(id: "1", name: "boom", state: "FAILURE", timestamp: 0)
        task.worker = "w@a"
        task.timestamp = Self.now - 200
        for _ in 1...37 { counts.add(try #require(Attempt(task))) }
        let findings =
            FailureRules(counts: counts, workers: [], usual: [:], now: Self.now).findings
            + FindingRules.findings(situation)
        let verdict = Self.verdict([Self.redis(Self.denied, Self.denied)], findings)
        #expect(verdict.effects.isEmpty && verdict.findings.count == 2)
        #expect(verdict.findings.contains { $0.advice.hasPrefix("37 runs failed in the last 5 min") })
    }

    @Test func aBrokerOutageBlamesNoWorker() {
        let explains: Set = [WorkerLostRule.name, Finding.noWorkers]
        let outage = Finding(severity: .critical, text: "Down", advice: "", since: Self.now, explains: explains)
        let verdict = Self.verdict([], [outage], [Self.alert(WorkerLostRule.name, "w@a")])
        #expect(verdict.verdictTitle == "Down" && verdict.effects.isEmpty && verdict.findings.isEmpty)
    }

    @Test(arguments: [1, 0]) func aSilentSoloWorkerIsBusyWhileItIsConnected(consumers: Int) {
        let situation = FindingsTests.situation {
            $0.workers = [
                FindingsTests.worker("w@a") {
                    $0.isAlive = false
                    $0.lastHeard = Self.now - 11
                }
            ]
            $0.reports["w@a"]?.stats = ["pool": ["implementation": "celery.concurrency.solo:TaskPool"]]
            $0.broker.queues[0].consumers = consumers
        }
        #expect(FindingRules.lostWorkers(situation).map(\.severity) == [consumers == 1 ? .note : .warning])
        var inputs = AlertInputs(now: Self.now)
        inputs.workers = situation.workers
        inputs.reports = situation.reports
        inputs.broker = situation.broker
        #expect(WorkerLostRule.readings(inputs, WorkerLostRule.defaults)?.count == 1 - consumers)
    }

    @Test func aPauseExplainsOnlyItsOwnQueue() {
        var broker = BrokerPicture()
        broker.queues = [FindingsTests.queue("pay") { $0.ready = 368 }]
        let paused = PausedQueue(queue: "pay", since: Self.now, who: "ada", consumers: [])
        let pauses = FindingRules.pauses(queues: [paused], held: HeldCounts(), broker: broker)
        let verdict = Self.verdict([], pauses, ["pay", "mail"].map { Self.alert(OldestMessageRule.name, $0) })
        #expect(verdict.verdictTitle == "A pause of queue pay holds 368 tasks")
        #expect(verdict.verdictFix?.fixPath == "/actions/queue-resume" && verdict.verdictFix?.fixValue == "pay")
        #expect(verdict.effects.map(\.text) == ["pay: symptom"] && verdict.findings.map(\.text) == ["mail: symptom"])
    }

    @Test func aStuckProcessIsNamedAndLinked() {
        let alert = Self.alert(StuckProcessRule.name, "7f3a", text: "order 1.0.0 is stuck: charge has failed")
        let verdict = Self.verdict([], [], [alert])
        #expect(verdict.verdictTitle == "Process order 1.0.0 is stuck: charge has failed")
        #expect(verdict.verdictLink == "/processes/7f3a" && !verdict.verdictText.contains("Chard"))
    }

    @Test func aFrozenWorkerIsNotSaidToReply() {
        let situation = FindingsTests.situation {
            $0.workers = [
                FindingsTests.worker("w@a") {
                    $0.isAlive = false
                    $0.lastHeard = Self.now - 11
                }
            ]
        }
        let found = FindingRules.findings(situation)
        #expect(found.map(\.text) == ["w@a has stopped sending heartbeats."])
        #expect(found.first?.advice.contains("probably frozen") == true)
    }

    @Test func theSlotsOfProcessReportsAreNotCounted() {
        var report = WorkerReport(asked: 0)
        report.stats = ["pool": ["max-concurrency": 1016], "chard": ["slots": ["chard.process": 1000, "a": 16]]]
        #expect(WorkerStats(report).slots == 16)
    }

    // MARK: StallDetector

    private static func standstill(
        software: String = "chard 1",
        queue: (inout QueuePicture) -> Void,
        finished: Int = 0
    ) -> Double {
        var standstill = StallDetector()
        var seconds = 0.0
        for time in [0.0, 90] {
            let worker = FindingsTests.worker("w") {
                $0.software = software
                $0.counts.succeeded = time > 0 ? finished : 0
            }
            var picture = FindingsTests.queue("q") { $0.consumers = 1 }
            queue(&picture)
            seconds = standstill.update(.init([picture], [worker]), now: time)
        }
        return seconds
    }

    @Test func tasksWithoutAWorkerAreCounted() {
        let queues = [("none", 0), ("served", 1)].map { name, consumers in
            FindingsTests.queue(name) {
                $0.ready = 63
                $0.consumers = consumers
            }
        }
        #expect(StallDetector.Sample(queues, []).unserved == 63)
    }

    @Test func onlyWaitingWithoutAnyEndIsAStandstill() {
        #expect(Self.standstill(queue: { $0.ready = 5 }) == 90)
        #expect(Self.standstill(queue: { $0.unacknowledged = 5 }) == 90)
        #expect(Self.standstill(queue: { _ in }) == 0, "idle")
        #expect(Self.standstill(queue: { $0.ready = 5 }, finished: 1) == 0)
        #expect(
            Self.standstill(queue: {
                $0.ready = 5
                $0.acknowledged = 1
            }) == 0,
            "workers without events"
        )
        #expect(
            Self.standstill(queue: {
                $0.ready = 5
                $0.isPaused = true
            }) == 0
        )
        #expect(Self.standstill(software: "py-celery 5", queue: { $0.unacknowledged = 5 }) == 0, "tasks with an ETA")
    }

    @Test(arguments: [(100, 0.1, true), (100, 3000, false), (3, 0.1, false)])
    func aLongTaskIsOverdueOnlyIfItIsUsuallyQuick(runs: Int, usual: Double, isOverdue: Bool) {
        var history = SeriesBucket(time: 0)
        history.succeeded = runs
        history.runtime = Percentiles(p50: usual, p95: usual, p99: usual)
        #expect(RunningTask(name: "t", elapsed: 600, history: history).isOverdue == isOverdue)
    }

    // MARK: Pages never wait

    /// Like a frozen server's client, it ignores cancellation.
    private static func hang() async { await Task { try? await Task.sleep(for: .seconds(120)) }.value }

    @Test(.timeLimit(.minutes(1))) func aPageAbandonsACallToAServerThatHangs() async {
        let dependency = Dependency(.redis, "Redis", server: Self.server) {
            await Self.hang()
            return .ok()
        }
        let watch = DependencyWatch([dependency], changes: ChangeHub())
        let scope = FailFastScope(limit: .milliseconds(750))
        await FailFastScope.$current.withValue(scope) {
            await #expect(throws: DependencyUnavailable.self) { try await watch.ask(.redis) { await Self.hang() } }
            await #expect(throws: DependencyUnavailable.self) { try await watch.ask(.redis) { 1 } }
        }
        #expect(scope.missing.map(\.description) == ["Redis is not responding"])
    }

    @Test func aSlowCallToAServerThatRespondsIsAwaited() async throws {
        let watch = DependencyWatch([Dependency(.redis, "Redis", server: Self.server) { .ok() }], changes: ChangeHub())
        // A busy machine can delay even this check, so one success is enough.
        for _ in 1...20 {
            let answer: Void? = try? await FailFastScope.$current.withValue(FailFastScope(limit: .milliseconds(750))) {
                try await watch.ask(.redis) { try await Task.sleep(for: .seconds(1)) }
            }
            if answer != nil { return }
        }
        Issue.record("every call was abandoned")
    }
}
