import CeleryProtocol
import OrderedCollections
import Synchronization
import Testing

@testable import CeleryMonitor
@testable import ChardMonitorModel

@Suite struct TaskCatalogTests {
    private final class Workers: Sendable {
        let online = Mutex<[WorkerStatus]>([])
        let replies = Mutex<CeleryMap>([:])
        let questions = Mutex<[[String]]>([])

        func start(_ name: String, pid: Int = 1, replying reply: CeleryValue?) {
            let status = WorkerStatus(
                name: name,
                isAlive: true,
                isOffline: false,
                lastHeard: 0,
                drift: 0,
                frequency: 2,
                pid: pid,
                load: []
            )
            online.withLock { $0 = $0.filter { $0.name != name } + [status] }
            replies.withLock { $0[name] = reply }
        }

        func catalog() -> TaskCatalog {
            TaskCatalog(
                workers: { self.online.withLock { $0 } },
                ask: { names in
                    self.questions.withLock { $0.append(names.sorted()) }
                    return self.replies.withLock { $0.filter { names.contains($0.key) } }
                }
            )
        }
    }

    private let workers = Workers()

    private func charge(_ parameters: CeleryValue) -> CeleryValue { ["tasks": ["charge": ["parameters": parameters]]] }

    @Test func celeryWorkersOnlyNameTheirTasks() async {
        let catalog = workers.catalog()
        workers.start("chard", replying: charge(["order"]))
        workers.start("celery", replying: ["charge", "mail [rate_limit=9/m]"])
        workers.start("broken", replying: ["error": "no"])
        await catalog.update(askingAgain: false, now: 100)
        #expect(catalog.names == ["charge", "mail"])
        #expect(catalog.description(of: "charge", on: "celery")?.parameters == ["order"])
        #expect(catalog.description(of: "mail") == nil)
        #expect(catalog.isRegistered("mail", on: "chard") == false)
        #expect(catalog.isRegistered("mail", on: "broken") == nil)
    }

    @Test func aWorkerIsAskedAgainOnlyAfterARestartOrWithoutAReply() async {
        let catalog = workers.catalog()
        workers.start("a", replying: charge(["order"]))
        workers.start("b", replying: charge(["order"]))
        workers.start("busy", replying: nil)
        for now in [100.0, 101, 111] { await catalog.update(askingAgain: false, now: now) }
        workers.start("a", pid: 2, replying: charge(["customer", "order"]))
        await catalog.update(askingAgain: false, now: 112)
        #expect(workers.questions.withLock { $0 } == [["a", "b", "busy"], ["busy"], ["a"]])
        #expect(catalog.description(of: "charge", on: "a")?.parameters == ["customer", "order"])
        #expect(catalog.description(of: "charge", on: "b")?.parameters == ["order"])
    }

    @Test func aDescriptionOutlivesItsWorkers() async {
        let catalog = workers.catalog()
        workers.start("a", replying: charge(["order"]))
        await catalog.update(askingAgain: false, now: 100)
        workers.online.withLock { $0 = [] }
        await catalog.update(askingAgain: false, now: 101)
        #expect(catalog.names.isEmpty)
        #expect(catalog.description(of: "charge")?.parameters == ["order"])
    }
}
