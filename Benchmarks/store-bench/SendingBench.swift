import ArgumentParser
import CeleryWorker
import ChardChildProcesses

/// Sends tasks as a client does, one by one or many with one wait, and says how long it took and what it cost.
///
/// `Benchmarks/sending.py` sets it beside a C program that sends the same.
struct SendingBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "sending", abstract: "Tasks sent a second.")

    @Option(help: "Where they go, on the broker that CELERY_BROKER_URL names.") var queue = "bench-classic"
    @Option(help: "Tasks in all.") var tasks = 100_000
    @Option(help: "Tasks with one wait for the broker; with 1 they go one by one.") var batch = 1

    func validate() throws {
        guard tasks > 0, batch > 0 else { throw ValidationError("there must be a task, and one in a batch") }
    }

    func run() async throws {
        let celery = try Celery()
        defer { celery.close() }
        // Connects, before the clock begins.
        _ = try await celery.checkBroker()
        let before = ProcessUsage.processorSeconds
        let time = try await ContinuousClock().measure {
            if batch == 1 { try await sendEach(celery) } else { try await sendTogether(celery) }
        }
        let cost = (ProcessUsage.processorSeconds - before) / Double(tasks) * 1e6
        print(#"{"tasks": \#(tasks), "seconds": \#(time / .seconds(1)), "cpu_us": \#(cost)}"#)
    }

    private func sendEach(_ celery: Celery) async throws {
        let options = SendOptions(queue: queue)
        for _ in 0..<tasks { try await celery.send("examples.add", args: [1, 2], options) }
    }

    private func sendTogether(_ celery: Celery) async throws {
        let call = TaskCall("examples.add", args: [1, 2], SendOptions(queue: queue))
        for start in stride(from: 0, to: tasks, by: batch) {
            try await celery.send(Array(repeating: call, count: min(batch, tasks - start)))
        }
    }
}
