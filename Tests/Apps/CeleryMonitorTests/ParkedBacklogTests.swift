import ChardAdmin
import ChardBroker
import Testing

@testable import ChardClient
@testable import ChardMonitorModel

struct ParkedBacklogTests {
    @Test(arguments: [true, false]) func onlyTasksThatWaitForAWorkerAreReady(isPartial: Bool) async {
        let depths = ["q": 3, "chard.waiting.q.0": 400, "chard.waiting.q.1": 50]
        let lines = [FlowControl.Line.Reason.worker, .throttle].enumerated().map { number, reason in
            let name = "chard.waiting.q.\(number)"
            return FlowControl.Line(queue: "q", holdingQueue: name, task: "t", key: name, running: 0, reason: reason)
        }
        let held = await HeldCounts(pauses: [], lines: lines) { depths[$0] ?? 0 }
        var picture = BrokerPicture()
        picture.time = 1
        picture.isPartial = isPartial
        for (name, depth) in depths where name == "q" || !isPartial {
            picture.queues.append(QueuePicture(name, QueueStatus(messages: depth, consumers: 0), known: nil))
            picture.queues[picture.queues.count - 1].growth = -2
        }
        picture.includeBacklogs(held.queues)
        #expect(picture.queue("q")?.ready == 403 && picture.queue("q")?.delivered == (isPartial ? 0 : 2))
        #expect(picture.queues.filter { !$0.isBacklog }.map(\.ready).sorted() == (isPartial ? [403] : [50, 403]))
    }
}
