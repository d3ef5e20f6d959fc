import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

/// What is said of a task's queue, and how sure.
@Suite struct TaskQueueTests {
    private func queue(
        _ change: (inout TaskRecord) -> Void = { _ in },
        route: String? = nil,
        consumed: [String: [String]] = [:]
    ) -> TaskQueue? {
        var task = TaskRecord(id: "x", state: "RECEIVED", timestamp: 1)
        change(&task)
        return TaskQueue(task, route: route, consumed: consumed)
    }

    @Test func whatItsSenderToldIsCertain() {
        #expect(
            queue {
                $0.queue = "orders"
                $0.sent = 1
            }?.text == "orders"
        )
    }

    @Test func whatItsWorkerToldIsCertain() {
        #expect(queue({ ($0.queue, $0.isQueueTold) = ("orders", true) }, route: "mail")?.text == "orders")
    }

    @Test func aGuessIsNotWhatItsWorkerDoesNotConsume() {
        #expect(TaskQueue.guess(route: "a", consumed: []) == "a")
        #expect(TaskQueue.guess(route: "a", consumed: ["b"]) == "b")
        #expect(TaskQueue.guess(route: "a", consumed: ["a", "b"]) == "a")
        #expect(TaskQueue.guess(route: "a", consumed: ["b", "c"]) == nil)
    }

    @Test func whatTheRoutesSayIsMarked() {
        #expect(queue { $0.queue = "orders" }?.text == "orders (inferred from the monitor's routes; no event names it)")
        #expect(queue(route: "orders")?.doubt?.contains("inferred from the monitor's routes") == true)
        #expect(queue() == nil)
    }

    @Test func workersKnowBetter() {
        func at(_ worker: String, _ consumed: [String: [String]]) -> TaskQueue? {
            queue({ $0.worker = worker }, route: "orders", consumed: consumed)
        }
        #expect(at("w", ["w": ["orders", "b"]])?.doubt == "inferred from the monitor's routes, and w consumes it")
        #expect(at("w", ["w": ["b"]])?.text == "b (inferred as the only queue that w consumes)")
        #expect(at("w", ["w": ["b", "a"]])?.text == "orders (inferred from the monitor's routes, but w consumes a, b)")
        #expect(at("w", ["v": ["b"]])?.doubt == "inferred from the monitor's routes, but no responding worker consumes it")
        #expect(at("w", ["v": ["orders"]])?.doubt == "inferred from the monitor's routes; no event names it")
    }
}
