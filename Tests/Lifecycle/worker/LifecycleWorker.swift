import ChardAI
import Foundation
import Metrics
import MetricsTestKit
import ServiceLifecycle
import UnixSignals

/// The program of test_swift_services.py. It prints its events, and FORM selects how it runs.
@main
struct LifecycleWorker {
    static let variables = ProcessInfo.processInfo.environment

    static func main() async throws {
        guard variables["FORM"] != "group" else { return try await runGroup() }
        await ChardWorker.run(logger: variables["FORM"] == "logger" ? Logger(label: "app") : nil) { celery, services in
            try await setUp(celery)
            services.append(Part(name: "first"))
            services.append(Part(name: "second"))
        }
    }

    static func setUp(_ celery: Celery) async throws {
        await Task.yield()
        note("set up")
        celery.register(Wait.self)
        celery.register(InChild.self)
        celery.register(Twice.self)
    }

    static func runGroup() async throws {
        let metrics = TestMetrics()
        MetricsSystem.bootstrap(metrics)
        let worker = try await ChardWorker { celery, services in
            try await setUp(celery)
            services.append(Part(name: "first"))
        }
        let group = ServiceGroup(
            services: [worker, Part(name: "second")],
            gracefulShutdownSignals: [.sigusr2],
            logger: Logger(label: "app")
        )
        do { try await group.run() } catch { note("the group failed: \(error)") }
        let succeeded = try? metrics.expectCounter("chard_worker_tasks_total", [("outcome", "succeeded")])
        let timer = try? metrics.expectTimer("chard_worker_task_seconds", [("task", Wait.name)])
        note("counted \(succeeded?.totalValue ?? 0), timed \(timer?.values.count ?? 0)")
        exit(7)
    }
}

func note(_ event: String) { FileHandle.standardError.write(Data("event: \(event)\n".utf8)) }

func waitForFile(_ path: String) async throws {
    while !FileManager.default.fileExists(atPath: path) { try await Task.sleep(for: .milliseconds(10)) }
}

/// The second one fails when the file FAIL appears, and ignores a graceful shutdown if DEAF is set.
struct Part: Service {
    struct Broken: Error {}

    let name: String

    func run() async throws {
        note("\(name) started")
        defer { note("\(name) stopped") }
        if name == "second", let path = LifecycleWorker.variables["FAIL"] {
            try await waitForFile(path)
            throw Broken()
        }
        if name == "second", LifecycleWorker.variables["DEAF"] != nil { try await Task.sleep(for: .seconds(3600)) }
        try await gracefulShutdown()
    }
}

struct Wait: RunnableTask {
    static let name = "lifecycle.wait"
    static let parameterStyle = ParameterStyle.snakeCase

    var filePath: String

    func run(_ context: TaskContext) async throws {
        context.logger.info("waiting for the file")
        note("task started")
        try await waitForFile(filePath)
        note("task ended")
    }
}

struct InChild: RunnableTask {
    static let name = "lifecycle.in_child"
    static let options = TaskOptions(pool: .processes)

    func run(_ context: TaskContext) async throws -> Int32 { getpid() }
}

struct Twice: RunnableStep {
    static let name = "lifecycle.twice"

    var plus: Int

    func run(_ number: Int, _ context: TaskContext) async throws -> Int { 2 * number + plus }
}
