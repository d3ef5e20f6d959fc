import ChardTestHistory
import Testing

@testable import ChardHistory

struct HistorySpeedsTests {
    /// The workers are equally fast at another task, and one has too few runs to count.
    @Test func theWorkerThatIsSlowerThanOthersIsFound() async throws {
        let history = try Fixture.history()
        let runs: [(worker: String, name: String, seconds: Double, count: Int)] = [
            ("a", "charge", 1, 20), ("b", "charge", 1, 20), ("slow", "charge", 6, 20), ("new", "charge", 60, 3),
            ("a", "mail", 2, 20), ("slow", "mail", 2, 20),
        ]
        for (place, run) in runs.enumerated() {
            let events = (0..<run.count).flatMap {
                Fixture.run("\(place)-\($0)", run.name, at: Fixture.now, by: run.worker, runtime: run.seconds)
            }
            try await history.add(events, now: Fixture.now + 100)
        }
        let slow = try await history.slowWorkers(from: Fixture.now)
        #expect(Set(slow.keys) == ["slow"] && slow["slow"]?.name == "charge")
        #expect((1...6).contains(slow["slow"]?.factor ?? 0))
    }
}
