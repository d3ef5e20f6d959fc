import ChardTestHistory
import GRDB
import Testing

@testable import CeleryMonitor
@testable import ChardHistory

struct ChangesTests {
    private let now = Fixture.now

    private func action(_ name: String, _ subject: String, _ details: String = "", isError: Bool = false) -> AuditEntry
    {
        AuditEntry(
            time: now - 5,
            who: "anna",
            address: "::1",
            action: name,
            subject: subject,
            details: details,
            outcome: "Queue \(subject) is paused at 2 workers.",
            isError: isError
        )
    }

    @Test func whatWasChangedIsRead() async throws {
        let history = try Fixture.history()
        try await history.annotate([
            Annotation(time: now - 20, kind: .worker, subject: "a", text: "came"),
            Annotation(time: now - 9000, kind: .worker, subject: "a", text: "stopped"),
        ])
        try await history.add(action("queue-pause", "shop"))
        try await history.add(action("worker-rate-limit", "b", "add to 10/m, at all workers"))
        try await history.add(action("queue-purge", "shop", isError: true))
        try await history.add(action("login", "anna"))
        func texts(of subject: String? = nil) async throws -> Set<String> {
            Set(try await history.annotations(from: now - 60, to: now, of: subject).map(\.text))
        }
        let pause = "anna: Queue shop is paused at 2 workers."
        let limit = "anna: rate limit add to 10/m, at all workers"
        #expect(try await texts() == ["came", pause, limit])
        #expect(try await texts(of: "a") == ["came", limit])
        #expect(try await texts(of: "shop") == [pause, limit])
        _ = try await history.prune(now: now + SeriesSteps.hours.kept - 30)
        #expect(try await history.annotations(from: 0, to: now, of: "a").map(\.text) == [limit, "came"])
    }

    /// A deployment is one line, however many workers it has.
    @Test func whatBecameOfSeveralIsOneLine() {
        let restarts = (0..<5).map {
            Annotation(time: now + 30 - Double($0), kind: .worker, subject: "w\($0)", text: "restarted")
        }
        let others = (1...6).map {
            Annotation(time: now - 600 * Double($0), kind: .scaling, subject: "shop", text: "\($0) → 9 replicas")
        }
        let changes = Changes(restarts + others, step: 60, now: now)
        #expect(changes?.newest.first?.text == "w0, w1, w2 and 2 more restarted")
        #expect(changes?.newest.first?.path == "/workers" && changes?.newest.last?.path == "/autoscaler")
        #expect(changes?.olderText == "3 more" && changes?.older.count == 3)
        #expect(Changes([], step: 60, now: now) == nil)
    }
}
