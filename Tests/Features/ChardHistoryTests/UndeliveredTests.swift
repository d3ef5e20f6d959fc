import ChardTestHistory
import Testing

@testable import ChardAlerts
@testable import ChardHistory

/// Notifications that wait in the history for their delivery, and how many of which may.
@Suite struct UndeliveredTests {
    private func alert(_ number: Int) -> FiringAlert {
        FiringAlert(
            rule: "r",
            subject: "\(number)",
            severity: .critical,
            text: "t\(number)",
            advice: "a",
            since: 1,
            isAcknowledged: false
        )
    }

    private func notice(_ number: Int, at time: Double) -> AlertNotice {
        AlertNotice(time: time, fired: [alert(number)], resolved: [])
    }

    @Test func theyWaitUntilTheyAreForgotten() async throws {
        let history = try Fixture.history()
        let (first, second) = (notice(1, at: 100), notice(2, at: 200))
        for one in [first, second] {
            _ = try await history.store([], [], past: [], notices: ["webhook": one, "slack": one])
        }
        try await history.forget(first, "slack")
        let found = try await history.undelivered(since: 0, by: ["webhook", "slack"])
        #expect(found == ["webhook": [first, second], "slack": [second]])
        #expect(try await history.undelivered(since: 150, by: ["webhook"]) == ["webhook": [second]])
        #expect(try await history.undelivered(since: 0, by: ["email"]).isEmpty)
    }

    @Test func theyAreBounded() async throws {
        let history = try Fixture.history()
        for number in 0..<150 {
            _ = try await history.store([], [], past: [], notices: ["slack": notice(number, at: 100)])
        }
        let found = try await history.undelivered(since: 0, by: ["slack"])["slack"] ?? []
        #expect(found.count == AlertPost.maxWaiting)
        #expect(found.last?.fired.map(\.subject) == ["149"])
        let late = notice(0, at: 101 + AlertPost.maxAge)
        _ = try await history.store([], [], past: [], notices: ["slack": late])
        #expect(try await history.undelivered(since: 0, by: ["slack"]) == ["slack": [late]])
    }

    @Test func aNoticeListsSomeAndCountsAll() {
        let notice = AlertNotice(time: 1, fired: (0..<5000).map(alert), resolved: [])
        #expect(notice.fired.count == AlertNotice.maxListed)
        #expect(notice.more == 5000 - AlertNotice.maxListed)
        #expect(notice.title == "Chard: 5000 alerts")
        #expect(notice.lines.last == "and 4,950 more")
    }
}
