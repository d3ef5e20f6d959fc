import CeleryWorker
import ChardAdmin
import ChardBroker
import ChardMonitorModel
import Testing

@testable import CeleryMonitor
@testable import ChardClient

struct UnknownMetricsTests {
    private func samples(_ picture: BrokerPicture, expectsMetrics: Bool = true) -> [String] {
        var text = PrometheusText()
        Exposition.writeQueues(picture, expectsMetrics: expectsMetrics, to: &text)
        let lines = String(decoding: text.bytes, as: UTF8.self).split(separator: "\n")
        return lines.filter { !$0.hasPrefix("#") }.map(String.init)
    }

    private func picture(isPartial: Bool) -> BrokerPicture {
        var picture = BrokerPicture()
        picture.time = 1
        picture.problem = "unavailable"
        picture.isPartial = isPartial
        picture.queues = [QueuePicture("mail", QueueStatus(messages: 0, consumers: 2), known: nil)]
        return picture
    }

    private func heldSamples(_ held: HeldCounts?, _ depths: [String: Int]) -> [String] {
        var text = PrometheusText()
        var picture = picture(isPartial: true)
        picture.queues = depths.map { QueuePicture($0.key, QueueStatus(messages: $0.value, consumers: 0), known: nil) }
        Exposition.writeHeld(held, picture, configured: [], to: &text)
        let lines = String(decoding: text.bytes, as: UTF8.self).split(separator: "\n")
        return lines.filter { !$0.hasPrefix("#") }.map { String($0.trimmingPrefix("chard_queue_held_tasks")) }
    }

    @Test(arguments: [true, false]) func tasksThatOnlyNeedAWorkerAreHeld(hasLine: Bool) async {
        let depths = ["a.b": 7, "chard.waiting.a.b.0": 3, "chard.waiting.a.b.1": 2, "chard.turn.a.b": 1]
        let line = FlowControl.Line(queue: "a.b", holdingQueue: "chard.waiting.a.b.0", task: nil, key: "x", running: 0)
        let held = await HeldCounts(pauses: [], lines: hasLine ? [line] : []) { depths[$0] ?? 0 }
        let expected = [
            #"{queue="a.b",reason="paused"} 0"#, #"{queue="a.b",reason="slot"} 0"#,
            #"{queue="a.b",reason="rate"} 0"#, #"{queue="a.b",reason="server"} 0"#,
            #"{queue="a.b",reason="released"} 6"#,
        ]
        #expect(heldSamples(held, depths) == expected)
    }

    @Test func heldTasksAreOmittedOnlyIfUnknown() {
        #expect(heldSamples(HeldCounts(), ["mail": 4, "mail.dead": 1]).map(\.last) == ["0", "0", "0", "0", "0"])
        #expect(heldSamples(nil, ["mail": 4]).isEmpty)
    }

    @Test func nothingIsReportedBeforeTheFirstResponse() {
        #expect(samples(BrokerPicture()).isEmpty)
    }

    @Test func theLastKnownFiguresAreNotReported() {
        #expect(samples(picture(isPartial: false)) == ["chard_broker_up 0"])
        #expect(samples(picture(isPartial: false), expectsMetrics: false) == ["chard_broker_up 0"])
    }

    @Test func aBrokerWithoutAManagementAPIIsUp() {
        let expected = [
            #"chard_queue_messages{queue="mail",state="ready"} 0"#, #"chard_queue_consumers{queue="mail"} 2"#,
            "chard_broker_up 1",
        ]
        #expect(samples(picture(isPartial: true), expectsMetrics: false) == expected)
        #expect(samples(picture(isPartial: true)).last == "chard_broker_up 0")
    }
}
