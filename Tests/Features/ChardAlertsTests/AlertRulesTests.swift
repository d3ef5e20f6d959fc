import CeleryProtocol
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardAlerts
@testable import ChardMonitorModel

/// Each rule on a snapshot: what it measures, and how bad that is.
@Suite struct AlertRulesTests {
    private typealias Level = AlertReading.Level

    private func read(
        _ rule: any AlertRule.Type,
        _ change: (inout AlertInputs) -> Void
    ) -> [AlertReading]? {
        var inputs = AlertInputs(now: 10_000)
        inputs.broker.time = 9_999
        change(&inputs)
        return rule.readings(inputs, rule.defaults)
    }

    private func queue(
        _ name: String,
        ready: Int = 0,
        consumers: Int = 1,
        oldest: Double? = nil,
        isPaused: Bool = false
    ) -> QueuePicture {
        var queue = QueuePicture(name: name, type: "classic")
        queue.ready = ready
        queue.consumers = consumers
        queue.oldest = oldest
        queue.isPaused = isPaused
        return queue
    }

    @Test(
        arguments: [(0, 0, nil), (99, 0, Level.good), (99, 1, .near), (98, 2, .bad), (0, 1, .bad)]
            as [(Int, Int, Level?)]
    )
    func errorRate(succeeded: Int, failed: Int, level: AlertReading.Level?) {
        let readings = read(ErrorRateRule.self) { $0.recent = .init(succeeded: succeeded, failed: failed) }
        #expect(readings?.first?.level == level)
    }

    @Test(arguments: [(300.0, 300.0), (0, 60), (3600, 3600)])
    func errorRateIsOfTheRulesTime(hold: Double, window: Double) {
        #expect(ErrorRateRule.window(AlertRuleSettings(hold: hold, severity: .critical)) == window)
    }

    /// One that fails every two minutes, and none besides.
    @Test func fewTasksThatAllFailAreTold() {
        let settings = ErrorRateRule.defaults
        var states = AlertStates(resolveAfter: 30)
        var fired = 0
        for now in stride(from: 10_000.0, to: 11_000, by: 5) {
            var inputs = AlertInputs(now: now)
            let failed = Int(now / 120) - Int((now - ErrorRateRule.window(settings)) / 120)
            inputs.recent = .init(failed: failed)
            let readings = ErrorRateRule.readings(inputs, settings)
            fired += states.step(ErrorRateRule.self, settings, readings, now: now).fired.count
        }
        #expect(fired == 1)
    }

    @Test func errorRateIsUnknownWithoutTheHistory() {
        #expect(read(ErrorRateRule.self) { _ in } == nil)
    }

    @Test func oldestMessage() {
        let readings = read(OldestMessageRule.self) {
            $0.broker.queues = [
                queue("old", oldest: 9_600), queue("young", oldest: 9_950), queue("empty"),
                queue("chard.delay.5", oldest: 1), queue("old.dead", oldest: 1),
            ]
        }
        #expect(readings?.map(\.subject) == ["old", "young"])
        #expect(readings?.map(\.level) == [.bad, .good])
        #expect(readings?.first?.value == 400)
        #expect(readings?.first?.text.contains("at least") == false)
        let bounded = read(OldestMessageRule.self) {
            $0.broker.queues = [queue("old", oldest: 9_600)]
            $0.broker.queues[0].oldestIsAtLeast = true
        }
        #expect(bounded?.first?.text.contains("at least") == true)
    }

    @Test func noConsumer() {
        let readings = read(NoConsumerRule.self) {
            $0.broker.queues = [
                queue("alone", ready: 3, consumers: 0), queue("served", ready: 3),
                queue("paused", ready: 3, consumers: 0, isPaused: true), queue("empty", consumers: 0),
                queue("alone.dead", ready: 3, consumers: 0),
            ]
        }
        #expect(readings?.map(\.subject) == ["alone", "empty"])
        #expect(readings?.map(\.level) == [.bad, .good])
    }

    @Test func deadLetters() {
        func sample(_ ready: Int, at time: Double) -> QueueSample {
            QueueSample(
                queue: "q.dead",
                time: time,
                ready: ready,
                unacknowledged: 0,
                consumers: 0,
                published: 0,
                delivered: 0
            )
        }
        func level(_ now: Int, _ samples: [QueueSample], isNew: Bool = false) -> AlertReading.Level? {
            read(DeadLettersRule.self) {
                $0.broker.queues = [queue("q.dead", ready: now), queue("q", ready: 5)]
                $0.deadLetters = ["q.dead": samples]
                $0.broker.newQueues = isNew ? ["q.dead"] : []
            }?.first?.level
        }
        #expect(level(5, [sample(5, at: 9_500), sample(5, at: 9_900)]) == .good)
        #expect(level(6, [sample(5, at: 9_500)]) == .bad)
        #expect(level(2, [sample(5, at: 9_500)]) == .good, "somebody has dropped some")
        #expect(level(6, [sample(2, at: 9_000), sample(6, at: 9_500)]) == .good, "it grew before")
        #expect(level(1, [sample(1, at: 9_990)], isNew: true) == .bad, "the queue came with it")
        #expect(level(1, []) == .good, "it was there when the monitor began")
    }

    @Test func workerLost() {
        func worker(_ name: String, isAlive: Bool, isOffline: Bool = false, heard: Double) -> WorkerStatus {
            var worker = WorkerStatus(
                name: name,
                isAlive: isAlive,
                isOffline: isOffline,
                lastHeard: heard,
                drift: 0,
                frequency: 2,
                load: []
            )
            worker.counts = EventCounts()
            return worker
        }
        let readings = read(WorkerLostRule.self) {
            $0.workers = [
                worker("alive", isAlive: true, heard: 9_999), worker("lost", isAlive: false, heard: 9_900),
                worker("left", isAlive: false, isOffline: true, heard: 9_900),
                worker("forgotten", isAlive: false, heard: 1),
            ]
        }
        #expect(readings?.map(\.subject) == ["lost"])
        #expect(readings?.first?.value == 100)
        #expect(read(WorkerLostRule.self) { $0.isListening = false } == nil, "silence says nothing then")
    }

    @Test func machines() {
        var worker = WorkerStatus(
            name: "w",
            isAlive: true,
            isOffline: false,
            lastHeard: 9_999,
            drift: 0,
            frequency: 2,
            load: [7, 1, 1]
        )
        worker.pid = 1
        var report = WorkerReport(asked: 9_990)
        report.stats = [
            "chard": ["machine": ["processors": 8, "memory_total": 1000, "memory_available": 150]]
        ]
        func readings(_ rule: any AlertRule.Type, _ report: WorkerReport?) -> [AlertReading]? {
            read(rule) {
                $0.workers = [worker]
                $0.reports = report.map { ["w": $0] } ?? [:]
            }
        }
        #expect(readings(WorkerCPURule.self, report)?.map(\.value) == [87.5])
        #expect(readings(WorkerCPURule.self, report)?.map(\.level) == [.bad])
        #expect(readings(WorkerMemoryRule.self, report)?.map(\.value) == [85])
        // A Python worker tells nothing of its machine.
        report.stats = ["rusage": ["maxrss": 1]]
        #expect(readings(WorkerCPURule.self, report) == [])
        #expect(readings(WorkerMemoryRule.self, nil) == [])
        // What a stranger says must not trap.
        report.stats = ["chard": ["machine": ["processors": 0, "memory_total": -5, "memory_available": "much"]]]
        #expect(readings(WorkerCPURule.self, report) == [] && readings(WorkerMemoryRule.self, report) == [])
    }

    @Test func workersOnOneMachineShareAnAlert() {
        let places = ["a@one": "boot 1", "b@one": "boot 1", "c@pod": "boot 1", "d@two": "boot 2"]
        func subjects(_ rule: any AlertRule.Type) -> [String]? {
            read(rule) { inputs in
                for (name, id) in places.sorted(by: <) {
                    var worker = WorkerStatus(name: name)
                    worker.isAlive = true
                    worker.load = [7]
                    inputs.workers.append(worker)
                    var report = WorkerReport(asked: 9_990)
                    let machine: CeleryValue = [
                        "id": .string(id), "processors": 2, "memory_total": 1000, "memory_available": 100,
                        "memory_limited": .bool(name == "c@pod"),
                    ]
                    report.stats = ["chard": ["machine": machine]]
                    inputs.reports[name] = report
                }
            }?.map(\.subject)
        }
        #expect(subjects(WorkerCPURule.self) == ["a@one", "d@two"])
        #expect(subjects(WorkerMemoryRule.self) == ["a@one", "c@pod", "d@two"])
    }

    @Test(arguments: [(9, 0, nil), (100, 49, Level.bad), (100, 52, .near), (100, 60, .good)] as [(Int, Int, Level?)])
    func cacheHits(requests: Int, hits: Int, level: AlertReading.Level?) {
        #expect(read(CacheHitsRule.self) { $0.cache = .init(requests: requests, hits: hits) }?.first?.level == level)
    }

    @Test func redisLag() {
        let readings = read(RedisLagRule.self) {
            $0.replicas = [.init(address: "a:1", lag: 1), .init(address: "b:2", lag: 11, isGone: true)]
        }
        #expect(readings?.map(\.level) == [.good, .bad])
        #expect(read(RedisLagRule.self) { _ in } == nil)
    }

    @Test func schedule() {
        let readings = read(ScheduleRule.self) {
            $0.schedule = [
                .init(name: "late", next: 9_900, hasRun: true), .init(name: "due", next: 9_990, hasRun: true),
                .init(name: "new", next: 1, hasRun: false), .init(name: "off", next: nil, hasRun: true),
            ]
        }
        #expect(readings?.map(\.subject) == ["late", "due"])
        #expect(readings?.map(\.level) == [.bad, .good])
    }

    @Test func processes() {
        let stuck = read(StuckProcessRule.self) {
            $0.stuckProcesses = [.init(id: "7", title: "order 1.0.0", reason: "charge has failed")]
        }
        #expect(stuck?.map(\.level) == [.bad])
        #expect(stuck?.first?.text == "order 1.0.0 is stuck: charge has failed")
        let waiting = read(ProcessDecisionRule.self) {
            $0.decisions = [3000.0, 9000.0].map {
                .init(process: "7", title: "order 1.0.0", step: "approve", role: "manager", since: $0)
            }
        }
        #expect(waiting?.map(\.level) == [.bad, .good])
        #expect(read(StuckProcessRule.self) { _ in } == nil)
    }

    @Test func broker() {
        #expect(read(BrokerAlarmRule.self) { $0.broker.alarms = ["memory"] }?.map(\.level) == [.bad])
        #expect(read(BrokerAlarmRule.self) { _ in } == [])
        #expect(read(BrokerSilentRule.self) { $0.broker.problem = "refused" }?.map(\.level) == [.bad])
        for rule in [BrokerAlarmRule.self, NoConsumerRule.self, OldestMessageRule.self] as [any AlertRule.Type] {
            #expect(read(rule) { $0.broker.problem = "refused" } == nil, "old figures say nothing")
            #expect(read(rule) { $0.broker.time = 0 } == nil)
        }
    }

    /// Depths and consumers of the configured queues are all that AMQP tells.
    @Test func withoutAManagementAPI() {
        func readings(_ rule: any AlertRule.Type, hasManagement: Bool, isPartial: Bool = true) -> [AlertReading]? {
            read(rule) {
                $0.broker.problem = "few figures"
                $0.broker.isPartial = isPartial
                $0.broker.queues = [queue("alone", ready: 3, consumers: 0), queue("alone.dead", ready: 1)]
                $0.deadLetters = [:]
                $0.hasManagement = hasManagement
            }
        }
        #expect(readings(NoConsumerRule.self, hasManagement: false)?.map(\.level) == [.bad])
        #expect(readings(DeadLettersRule.self, hasManagement: false)?.map(\.subject) == ["alone.dead"])
        #expect(readings(BrokerSilentRule.self, hasManagement: false) == [])
        #expect(readings(BrokerSilentRule.self, hasManagement: false, isPartial: false)?.map(\.level) == [.bad])
        for rule in [BrokerAlarmRule.self, BrokerNodeRule.self, OldestMessageRule.self] as [any AlertRule.Type] {
            #expect(readings(rule, hasManagement: false) == nil, "AMQP does not tell it")
        }
        #expect(readings(NoConsumerRule.self, hasManagement: true) == nil, "other queues are missing")
        #expect(readings(BrokerSilentRule.self, hasManagement: true)?.map(\.level) == [.bad])
    }

    @Test func deadLettersUnderAnyName() {
        func subjects(_ rule: any AlertRule.Type) -> [String]? {
            read(rule) {
                $0.broker.queues = [queue("graves", ready: 3, consumers: 0), queue("q", ready: 3, consumers: 0)]
                $0.broker.queues[0].isDeadLetterTarget = true
                $0.deadLetters = [:]
            }?.map(\.subject)
        }
        #expect(subjects(DeadLettersRule.self) == ["graves"])
        #expect(subjects(NoConsumerRule.self) == ["q"])
    }

    @Test func serviceHealth() {
        var picture = ServicesPicture(time: 1)
        picture.services = [
            .init(
                name: "chard-worker",
                instances: [Fixture.worker("a", "critical"), Fixture.worker("b", "passing")]
            ),
            .init(name: "chard-beat", instances: [Fixture.worker("c", "critical")]),
            .init(name: "theirs", instances: [.init(consul: Fixture.instance("d", ["critical"]))]),
        ]
        let services = ServiceHealthRule.watched(picture, wanted: ["rabbitmq"])
        let readings = read(ServiceHealthRule.self) { $0.services = services }
        #expect(readings?.map(\.subject) == ["chard-worker", "chard-beat", "rabbitmq"])
        #expect(readings?.map(\.level) == [.good, .bad, .bad])
        picture.problem = "refused"
        #expect(ServiceHealthRule.watched(picture, wanted: []) == nil, "old answers say nothing")
        #expect(read(ServiceHealthRule.self) { _ in } == nil)
    }

    @Test(arguments: [(4, 240, 10, Level.good), (5, 240, 10, .bad), (5, 240, 300, .near), (5, 0, 0, .good)])
    func autoscalerLimit(replicas: Int, waiting: Double, before: Double, level: AlertReading.Level) throws {
        let status = try #require(AutoscalerStatus(Fixture.status(replicas, waiting: waiting), now: 1))
        let readings = read(AutoscalerLimitRule.self) {
            $0.scaled = .init(services: status.services, waitingBefore: ["chard_inference": before])
        }
        #expect(readings?.map(\.level) == [level])
    }

    @Test func aHugeBacklogHarmsNothing() throws {
        let status = try #require(AutoscalerStatus(Fixture.status(5, waiting: 1e300), now: 1))
        let readings = read(AutoscalerLimitRule.self) { $0.scaled = .init(services: status.services) }
        #expect(readings?.map(\.level) == [.near])
    }

    @Test func anExpiringCertificateWarnsAndAnExpiredOneIsCritical() {
        let entries: [CeleryValue] = [("/a", "ok"), ("/b", "expiring"), ("/c", "expired"), ("/c", "ok")].map {
            .map(["file": .string($0.0), "state": .string($0.1), "text": .string($0.1)])
        }
        let readings = read(CertificateRule.self) { $0.certificates = .array(entries) }
        #expect(readings?.map(\.level) == [.good, .bad, .bad])
        #expect(readings?.dropFirst().map(\.severityLimit) == [.warning, .critical])
    }

    @Test func namesAreUnique() {
        let names = AlertRules.all.map { $0.name }
        #expect(Set(names).count == names.count)
        #expect(Set(names) == Set(AlertSettings().rules.keys))
    }
}
