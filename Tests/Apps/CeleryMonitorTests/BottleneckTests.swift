import ChardAdmin
import ChardBroker
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardClient
@testable import ChardMonitorModel

struct BottleneckTests {
    private func counts(_ cause: Bottleneck.Cause, parked: Int) async -> HeldCounts {
        let name = "chard.waiting.ai.0"
        let line = FlowControl.Line(queue: "ai", holdingQueue: name, task: "", key: "", running: 0, reason: .server)
        var held = await HeldCounts(pauses: [], lines: [line]) { $0 == name ? parked : 0 }
        held.bottlenecks = ["ai": [Bottleneck(server: "model server one", cause: cause)]]
        return held
    }

    @Test func aBusyServerIsNamedAndExplainsTheQueuesAlerts() async throws {
        let held = await counts(.busy, parked: 900)
        let finding = try #require(FindingRules.bottlenecks(held: held, broker: BrokerPicture()).first)
        #expect(finding.text == "The bottleneck of queue ai is model server one.")
        #expect(finding.advice.hasPrefix("Add a server, or raise its max_calls"))
        #expect(finding.severity == .warning && finding.messages == 900 && finding.queues == ["ai"])
        #expect(finding.explains.contains(OldestMessageRule.name))
        #expect(held["ai"].waitingForServer == 900 && held["ai"].backlogs.isEmpty)
        #expect(held.serverAdvice(for: "ai")?.hasPrefix("model server one is busy: add a server") == true)
        #expect(held.serverAdvice(for: "mail") == nil)
    }

    @Test func anUnavailableServerIsAWarningEvenWithoutQueuedTasks() async {
        var held = await counts(.unavailable, parked: 0)
        let findings = FindingRules.bottlenecks(held: held, broker: BrokerPicture())
        #expect(findings.map(\.text) == ["Tasks of queue ai wait for model server one, which is unavailable."])
        #expect(findings.map(\.severity) == [.warning])

        held.problem = "no connection to Redis"
        #expect(FindingRules.bottlenecks(held: held, broker: BrokerPicture()).isEmpty)
    }
}
