import ArgumentParser
import CeleryWorker
import ChardChildProcesses

/// One round of session creations through the public API. `Benchmarks/sessions.py` compares it with `redis-benchmark`.
struct SessionsBench: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "sessions", abstract: "Session creations a second.")

    @Option(help: "The Redis. The sessions expire after a minute.") var url = "redis://127.0.0.1:6379/0"
    @Option(help: "Sessions to create.") var sessions = 200_000
    @Option(help: "Bytes of a session's JSON.") var bytes = 200
    @Option(help: "Sessions per call; 1 creates them one by one, from many tasks.") var batch = 50_000
    @Option(help: "Tasks that create sessions one by one.") var tasks = 512

    private struct Visit: Encodable {
        var user: Int
        var note: String
    }

    func validate() throws {
        guard sessions > 0, batch > 0, tasks > 0 else { throw ValidationError("the numbers must be positive") }
    }

    func run() async throws {
        let celery = Celery(configuration: try WorkerConfiguration.parse(nil, environment: ["CHARD_STATE_URL": url]))
        defer { celery.close() }
        let run = String(UInt32.random(in: .min ... .max), radix: 16)
        let note = String(repeating: "x", count: max(0, bytes - #"{"user":100000,"note":""}"#.count))
        let all = (0..<sessions).map { (id: "\(run)-\($0)", value: Visit(user: $0, note: note)) }
        let batches = batch == 1 ? [] : stride(from: 0, to: sessions, by: batch).map { Array(all[$0...].prefix(batch)) }
        _ = try await celery.sessions.timeToLive(run)

        let before = ProcessUsage.processorSeconds
        let time = try await ContinuousClock().measure {
            if batch == 1 { try await createEach(all, celery.sessions) }
            for batch in batches {
                let existing = try await celery.sessions.create(batch, ttl: .after(.seconds(60)))
                guard existing.isEmpty else { throw ValidationError("\(existing.count) sessions existed already") }
            }
        }
        let cost = (ProcessUsage.processorSeconds - before) / Double(sessions) * 1e6
        let rate = Int(Double(sessions) / (time / .seconds(1)))
        print("sessions: \(rate)/s, \((cost * 100).rounded() / 100) µs of CPU each")
    }

    private func createEach(_ all: [(id: String, value: Visit)], _ store: DocumentStore) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for task in 0..<tasks {
                group.addTask {
                    for index in stride(from: task, to: all.count, by: tasks) {
                        try await store.create(all[index].id, all[index].value, ttl: .after(.seconds(60)))
                    }
                }
            }
            try await group.waitForAll()
        }
    }
}
