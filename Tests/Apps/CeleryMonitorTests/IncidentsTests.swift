import Testing

@testable import CeleryMonitor
@testable import ChardAlerts

/// How the Overview combines findings and alerts.
struct IncidentsTests {
    private static let now = 1_800_000_000.0

    private static func finding(
        _ queue: String,
        _ messages: Int,
        rule: String = NoConsumerRule.name
    ) -> Finding {
        Finding(
            severity: .critical,
            text: "\(messages) messages wait in queue \(queue), and nobody consumes it.",
            advice: "Start a worker for it.",
            link: "/queues/\(queue)",
            alert: AlertKey(rule: rule, subject: queue),
            messages: messages
        )
    }

    private static func alert(
        _ rule: String,
        _ subject: String,
        _ severity: Finding.Severity = .critical,
        since: Double = now - 60
    ) -> FiringAlert {
        FiringAlert(
            rule: rule,
            subject: subject,
            severity: severity,
            text: "\(subject) is \(rule)",
            advice: "mend it",
            since: since,
            isAcknowledged: false
        )
    }

    private static func incidents(
        _ findings: [Finding],
        _ alerts: [FiringAlert] = [],
        _ silences: [AlertSilence] = []
    ) -> Incidents {
        Incidents(findings: findings, alerts: alerts, silences: silences, now: now)
    }

    @Test func oneCauseIsOneLine() throws {
        let queues = ["shop", "mail", "crm"]
        let found = Self.incidents(
            queues.enumerated().map { Self.finding($1, 100 + $0) },
            queues.map { Self.alert(NoConsumerRule.name, $0, since: Self.now - 600) }
                + queues.map { Self.alert(OldestMessageRule.name, $0, .warning) }
        )
        let only = try #require(found.open.first)
        #expect(found.open.count == 1 && only.since == Self.now - 600 && only.link == "/queues")
        #expect(only.text == "shop, mail and crm have 303 messages but no consumer.")
    }

    @Test func oneSubjectKeepsItsOwnWords() {
        let found = Self.incidents([Self.finding("shop", 3)], [Self.alert(NoConsumerRule.name, "shop")])
        #expect(found.open.map(\.text) == ["3 messages wait in queue shop, and nobody consumes it."])
        #expect(found.open.map(\.link) == ["/queues/shop"])
    }

    @Test func theGravestAndNewestAreFirst() {
        let found = Self.incidents(
            [],
            [
                Self.alert("error-rate", "", .warning, since: Self.now - 5),
                Self.alert(WorkerLostRule.name, "w@a", since: Self.now - 1860),
                Self.alert("redis-lag", "r1", since: Self.now - 30),
            ]
        )
        #expect(found.open.map(\.alert?.rule) == ["redis-lag", WorkerLostRule.name, "error-rate"])
    }

    @Test func whatIsSilencedIsApart() {
        let silence = AlertSilence(rule: NoConsumerRule.name, subject: "shop", until: Self.now + 60, who: "ann")
        let findings = [Self.finding("shop", 3), Self.finding("mail", 1)]
        let found = Self.incidents(findings, [Self.alert(NoConsumerRule.name, "shop")], [silence])
        #expect(found.open.map(\.alert?.subject) == ["mail"])
        #expect(found.silent.map(\.incident.alert?.subject) == ["shop"])
        var over = silence
        over.until = Self.now - 1
        #expect(Self.incidents(findings, [], [over]).silent.isEmpty)
    }
}
