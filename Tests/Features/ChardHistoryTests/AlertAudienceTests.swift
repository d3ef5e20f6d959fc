import CeleryWorker
import ChardTestHistory
import GRDB
import Logging
import Testing

@testable import ChardAlerts
@testable import ChardHistory

/// Which receiver gets which alert.
@Suite struct AlertAudienceTests {
    private func alert(_ rule: String, _ process: String? = nil, _ project: String? = nil) -> FiringAlert {
        FiringAlert(
            rule: rule,
            subject: "\(process ?? "")\(project ?? "")",
            severity: .warning,
            text: "t",
            advice: "a",
            since: 1,
            isAcknowledged: false,
            topic: process.map { AlertTopic(process: $0, project: project) }
        )
    }

    @Test func someHearOfSomeOnly() {
        let all = AlertAudience(others: ["process-completed"])
        #expect(all.wants("no-consumer", nil) && !all.wants("process-completed", nil))
        var some = AlertAudience(rules: ["process-failed"])
        #expect(some.wants("process-failed", nil) && !some.wants("no-consumer", nil))
        some.processes = [GlobPattern("order*"), GlobPattern("payout")]
        some.projects = ["acme"]
        let wanted = [("orders", "acme"), ("payout", "acme")]
        let others = [("orders", "b"), ("orders", nil), ("x", "acme")]
        for (process, project) in wanted {
            #expect(some.wants("process-failed", AlertTopic(process: process, project: project)))
        }
        for (process, project) in others {
            #expect(!some.wants("process-failed", AlertTopic(process: process, project: project)))
        }
        #expect(!some.wants("process-failed", nil))
    }

    @Test func eachGetsItsOwnNotice() {
        let webhook = WebhookNotifier(settings: .init(url: "http://localhost/"))
        let post = AlertPost(
            [
                AlertReceiver(notifier: webhook, name: "all", audience: AlertAudience(others: ["process-failed"])),
                AlertReceiver(
                    notifier: webhook,
                    name: "acme",
                    audience: AlertAudience(rules: ["process-failed"], projects: ["acme"])
                ),
            ],
            logger: Logger(label: "test")
        )
        let mine = alert("process-failed", "order", "acme")
        let others = (0..<100).map { _ in alert("process-failed", "order", "b") }
        #expect(post.notices(of: others + [mine], [], at: 1).mapValues(\.fired) == ["acme": [mine]])
        #expect(post.notices(of: [alert("no-consumer")], [], at: 1).keys.sorted() == ["all"])
    }

    /// The previous version's file is migrated, and then stores the topics of alerts.
    @Test func topicsAreKept() async throws {
        try await Fixture.withFolder { folder in
            let path = folder + "/monitor.sqlite"
            do {
                let old = try DatabaseQueue(path: path)
                try HistorySchema.migrator.migrate(old, upTo: "groups and chords")
                try await old.write { db in
                    try db.execute(
                        sql: """
                            INSERT INTO alerts VALUES ('process-stuck', '7', 2, 'firing', 1, 1, NULL, 1, 't', 'a', NULL, 1)
                            """
                    )
                }
                try old.close()
            }
            let history = try Fixture.history(path)
            var alert = try #require(try await history.alerts().alerts.first)
            #expect(alert.subject == "7" && alert.topic == nil)
            alert.topic = AlertTopic(process: "order", project: "acme")
            _ = try await history.store([alert], [], past: [])
            #expect(try await history.alerts().alerts == [alert])
        }
    }
}
