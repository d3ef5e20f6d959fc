import Testing

@testable import CeleryMonitor
@testable import ChardClient
@testable import ChardHistory
@testable import ChardMonitorModel

struct EventFeedTests {
    @Test func aGapBeginsWhereAMonitorConnectedThatWasKilledAtOnce() async throws {
        let site = try await OfflineMonitor()
        let starts = [-30, -20, -10].map { Format.now.rounded() + $0 }
        for time in starts {
            _ = await EventFeed(site.monitor).take(EventInbox.Batch(notes: [.connected(time)]))
        }
        let gaps = try await site.monitor.history.gaps(from: 0, to: Format.now)
        #expect(gaps.map(\.from) == [starts[1], starts[0]])
        #expect(gaps.map(\.to) == [starts[2], starts[1]])
    }
}
