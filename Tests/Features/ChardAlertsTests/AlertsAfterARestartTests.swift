import Testing

@testable import ChardAlerts
@testable import ChardMonitorModel

/// A monitor that has just started resolves no alert for lack of data.
@Suite struct AlertsAfterARestartTests {
    private struct Case: Sendable {
        var rule: any AlertRule.Type
        var subject: String
        /// Seconds after the start until it has enough data.
        var patience: Double
    }

    private static let cases = [
        Case(rule: ErrorRateRule.self, subject: "", patience: 300),
        Case(rule: DeadLettersRule.self, subject: "q.dead", patience: 600),
        Case(rule: OldestMessageRule.self, subject: "q", patience: 300),
        Case(rule: RedisLagRule.self, subject: "10.0.0.7:6379", patience: 3600),
        Case(rule: CacheHitsRule.self, subject: "", patience: 900),
        Case(rule: WorkerCPURule.self, subject: "w@a", patience: 60),
        Case(rule: WorkerMemoryRule.self, subject: "w@a", patience: 60),
    ]

    private static func inputs(_ now: Double, watched: Double) -> AlertInputs {
        var inputs = AlertInputs(now: now, began: now - watched)
        inputs.broker.time = now
        inputs.broker.queues = ["q", "q.dead"].map { name in
            var queue = QueuePicture(name: name, type: "classic")
            queue.ready = 3
            queue.consumers = 1
            queue.oldest = now
            queue.oldestIsAtLeast = true
            return queue
        }
        inputs.deadLetters = [:]
        inputs.recent = .init()
        inputs.replicas = []
        inputs.cache = .init(requests: 0, hits: 0)
        inputs.workers = [
            WorkerStatus(
                name: "w@a",
                isAlive: false,
                isOffline: false,
                lastHeard: now - 5,
                drift: 0,
                frequency: 0,
                load: []
            )
        ]
        return inputs
    }

    @Test func anAcknowledgedAlertStays() {
        for one in Self.cases {
            let rule = one.rule
            let settings = one.rule.defaults
            var alert = Alert(
                rule: rule.name,
                subject: one.subject,
                severity: .critical,
                phase: .firing,
                since: 0,
                value: 1,
                text: "",
                advice: ""
            )
            alert.acknowledgedBy = "ann"
            var states = AlertStates([alert], resolveAfter: 0)
            func step(_ watched: Double) {
                let inputs = Self.inputs(10_000 + watched, watched: watched)
                _ = states.step(rule, settings, rule.readings(inputs, settings), now: inputs.now) {
                    rule.mayEnd($0, inputs, settings)
                }
            }
            for watched in [0, one.patience - 1] { step(watched) }
            #expect(states.alerts[alert.key]?.acknowledgedBy == "ann", "\(rule.name)")
            step(one.patience)
            #expect(states.alerts.isEmpty, "\(rule.name)")
        }
    }

    @Test func whatBeganSinceEndsAsEver() {
        var alert = Alert(
            rule: "error-rate",
            subject: "",
            severity: .critical,
            phase: .firing,
            since: 100,
            value: 1,
            text: "",
            advice: ""
        )
        let inputs = AlertInputs(now: 130, began: 100)
        let settings = ErrorRateRule.defaults
        #expect(ErrorRateRule.mayEnd(alert, inputs, settings))
        alert.since = 99
        #expect(!ErrorRateRule.mayEnd(alert, inputs, settings))
    }

    @Test func aBrokerThatWasNotAskedYetIsNotWell() {
        #expect(BrokerSilentRule.readings(AlertInputs(now: 1), BrokerSilentRule.defaults) == nil)
    }
}
