import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import Synchronization
import Testing

@testable import CeleryMonitor

final class TaskStacksTests: Sendable {
    private let requests = Mutex(0)

    private func stacks(software: String, reply: CeleryValue) -> TaskStacks {
        let fleet = Fleet { 1000 }
        let heartbeat: CeleryMap = [
            "type": "worker-heartbeat", "hostname": "w@h", "timestamp": 1000, "freq": 2, "pid": 1,
            "sw_ident": .string(software), "sw_ver": "1",
        ]
        fleet.hear([heartbeat], now: 1000)
        return TaskStacks(fleet: fleet, redaction: Redaction(["password"])) { [self] _, _ in
            requests.withLock { $0 += 1 }
            return reply
        }
    }

    @Test func viewersShareOneRedactedStack() async {
        let frame: CeleryValue = [
            "file": "/app/tasks.py", "line": 3, "function": "pay", "code": "connect(password='hunter2')", "app": true,
        ]
        let stacks = stacks(software: "chard", reply: [["id": "a", "frames": [frame]]])
        let first = Task { await stacks.of("a", on: "w@h") }
        let second = Task { await stacks.of("a", on: "w@h") }
        let both = await [first.value, second.value]
        #expect(both[0] == both[1])
        #expect(both[0]?.culprit?.line == 3)
        #expect(both[0]?.text.contains("hunter2") == false)
        #expect(requests.withLock { $0 } == 1)
        #expect(await stacks.of("b", on: "w@h") == nil)
    }

    @Test(arguments: [("py-celery", "is a Celery worker", 0), ("chard", "older release", 1)])
    func aWorkerWithoutTheCommandIsNotAskedAgain(software: String, reason: String, count: Int) async {
        let stacks = stacks(software: software, reply: ["error": "KeyError('stack')"])
        for id in ["a", "b"] {
            let stack = await stacks.explained(id, on: "w@h")
            #expect(stack.note?.contains(reason) == true)
        }
        #expect(requests.withLock { $0 } == count)
    }
}
