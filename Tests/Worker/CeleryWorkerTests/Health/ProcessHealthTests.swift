import CeleryProtocol
import Synchronization
import Testing

@testable import CeleryWorker
@testable import ChardClient
@testable import ChardEngine

@Suite("What a process says of itself")
struct ProcessHealthTests {
    private struct Source: HealthSource {
        var report: ProcessHealth
        var kind: String { "worker" }
        var name: String { "w@h" }
        var tags: [String] { [] }
        func health() -> ProcessHealth { report }
        func metrics() -> [HealthMetric] { [HealthMetric("x_total", isCounter: true, "X", 3)] }
    }

    private func statuses(_ report: ProcessHealth) async -> [Int] {
        var found: [Int] = []
        for path in [HealthAnswer.Path.health, .ready, .live] {
            found.append(await HealthAnswer.make(path, of: Source(report: report)).status)
        }
        return found
    }

    @Test func eachVerdictHasItsAnswers() async {
        func report(_ verdict: ProcessHealth.Verdict, stopping: Bool = false) -> ProcessHealth {
            ProcessHealth(checks: [.init("a", .fine), .init("b", verdict)], isStopping: stopping)
        }
        #expect(await statuses(report(.fine)) == [200, 200, 200])
        #expect(await statuses(report(.impaired("x"))) == [200, 503, 200])
        #expect(await statuses(report(.failing("x"))) == [503, 503, 200])
        #expect(await statuses(report(.hung("x"))) == [503, 503, 503])
        #expect(await statuses(report(.fine, stopping: true)) == [200, 503, 200])
    }

    @Test func theBodySaysWhy() async throws {
        let source = Source(report: ProcessHealth(checks: [.init("broker", .failing("not there"))]))
        let body = String(decoding: await HealthAnswer.make(.health, of: source).body, as: UTF8.self)
        #expect(body.contains(#""status": "failing""#) && body.contains(#""broker": "failing: not there""#))
        let metrics = String(decoding: await HealthAnswer.make(.metrics, of: source).body, as: UTF8.self)
        #expect(
            metrics.contains("chard_health{check=\"broker\"} 0\n")
                && metrics.contains("# TYPE x_total counter\nx_total 3\n")
        )
    }

    @Test func aThreadThatAnswersIsNotSilent() async {
        let probe = ThreadProbe()
        #expect(await probe.silence(patience: .seconds(5)) { $0() } == nil)
    }

    @Test("A thread is asked once, and its silence is counted from then on")
    func silence() async throws {
        let probe = ThreadProbe()
        let answers = Mutex<[@Sendable () -> Void]>([])
        let ask: @Sendable (@escaping @Sendable () -> Void) -> Void = { answer in answers.withLock { $0.append(answer) }
        }
        let first = try #require(await probe.silence(patience: .milliseconds(10), ask))
        let second = try #require(await probe.silence(patience: .milliseconds(10), ask))
        #expect(second > first && first >= .milliseconds(10))
        let waiting = answers.withLock { $0 }
        #expect(waiting.count == 1)
        waiting[0]()
        #expect(await probe.silence(patience: .seconds(5)) { $0() } == nil)
    }
}
