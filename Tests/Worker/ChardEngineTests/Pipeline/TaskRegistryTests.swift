import CeleryProtocol
import CeleryWorker
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

struct TaskRegistryTests {
    private struct Bill: RunnableTask {
        static let name = "orders.send"
        func run(_ context: TaskContext) async throws -> Int { 1 }
    }

    private struct Letter: RunnableTask {
        static let name = "orders.send"
        func run(_ context: TaskContext) async throws -> Int { 2 }
    }

    @Test("Two types with one name keep a worker from starting; one that is registered again does not")
    func names() throws {
        let celery = Celery(configuration: WorkerConfiguration())
        defer { celery.close() }
        celery.register(Bill.self)
        celery.register(Bill.self)
        try celery.registry.check()
        celery.register(Letter.self)
        #expect { try Worker(celery) } throws: { error in
            ["Bill", "Letter", "orders.send"].allSatisfy("\(error)".contains)
        }
    }

    @Test("A node name that leaves no room for its queue")
    func nodename() throws {
        let name = String(repeating: "n", count: 241)
        var settings = BrokerSettings()
        #expect(try Hostname.checked(name, ControlExchanges(settings)) == name)
        #expect(throws: ConfigurationError.self) { try Hostname.checked(name + "n", ControlExchanges(settings)) }
        settings.controlExchange = "orders1"
        #expect(throws: ConfigurationError.self) { try Hostname.checked(name, ControlExchanges(settings)) }
    }
}
