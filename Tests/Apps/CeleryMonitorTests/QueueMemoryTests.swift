import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

struct QueueMemoryTests {
    @Test func ageOfAQueuesHead() {
        func sample(_ time: Double, _ ready: Int, _ delivered: Double) -> QueueSample {
            QueueSample(
                queue: "q",
                time: time,
                ready: ready,
                unacknowledged: 0,
                consumers: 1,
                published: 0,
                delivered: delivered
            )
        }
        #expect(QueueAges.atLeast([sample(50, 5, 0), sample(90, 5, 0)], ready: 5, now: 100) == 50)
        #expect(QueueAges.atLeast([sample(50, 5, 0), sample(90, 5, 0)], ready: 0, now: 100) == nil)
        // Ten per second were consumed, so none of the earlier messages remains.
        #expect(QueueAges.atLeast([sample(50, 100, 10), sample(90, 100, 10)], ready: 100, now: 95) == 5)
        #expect(QueueAges.atLeast([sample(50, 0, 0), sample(90, 3, 0)], ready: 3, now: 100) == 10)
        #expect(QueueAges.atLeast([], ready: 3, now: 100) == nil)
        #expect(QueueAges.atLeast([sample(50, 5, 0), sample(290, 5, 0)], ready: 5, now: 300) == 10, "nobody looked")
    }

    @Test func queuesAreNewForAWhile() {
        var memory = QueueMemory()
        #expect(memory.update(["a"], now: 1000, window: 600) == [])
        #expect(memory.update(["a", "b"], now: 1010, window: 600) == ["b"])
        #expect(memory.update(["a", "b"], now: 1610, window: 600) == ["b"])
        #expect(memory.update(["a", "b"], now: 1611, window: 600) == [])
        #expect(memory.update(["b"], now: 1612, window: 600) == [])
        #expect(memory.update(["a", "b"], now: 1613, window: 600) == ["a"])
    }
}
