import CeleryProtocol
import Testing

@testable import CeleryMonitor

/// The task limits that workers report.
@Suite struct LimitRowTests {
    @Test func whereWorkersDifferMostCount() {
        let rows = LimitRow.all([
            ["mail.send [rate_limit=9/m]", "shop.pay"], ["mail.send [rate_limit=9/m]", "shop.pay [time_limit=30.0]"],
            ["mail.send"],
        ])
        #expect(rows.map(\.taskName) == ["mail.send", "shop.pay"])
        #expect(rows[0].rate == "9/m" && rows[0].doubt == "on 2 of 3 workers")
        #expect(rows[1].rate == nil && rows[1].doubt == "on 1 of 2 workers")
    }
}
