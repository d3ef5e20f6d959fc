import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// What workers say of themselves (`inspect stats`, `inspect active_queues`).
///
/// Chard's workers tell all of it; Python's neither their tasks that run nor what their machine does.
struct WorkerGauge: Sendable {
    struct Reading: Sendable, Hashable {
        var queues: [String] = []
        /// Tasks that can run at once.
        var slots = 1.0
        var running: Double?
        /// By queue: the slots, the running tasks, and those of them that call or wait for a bounded or absent server.
        var slotsByQueue: [String: Double] = [:]
        var runningByQueue: [String: Double] = [:]
        var atServers: [String: Double] = [:]
        /// Seconds that the tasks which run now may take, at most; infinite: one of them has no limit.
        var timeLimit: Double?
        /// Processors in use, since the last look.
        var processorsUsed: Double?
        var processors: Double?
        /// Percent.
        var memory: Double?
        var node = ""
        /// Where a Chard worker runs in Kubernetes.
        var pod: String?
        var namespace: String?
        var isChard = true
        /// Tasks per second that it has started since the last look.
        var startRate: Double?
    }

    /// How long workers may take to answer.
    static let patience = Duration.milliseconds(1500)
    private var last: [String: (time: Double, cpu: Double)] = [:]
    private var lastTotals: [String: (time: Double, tasks: Double)] = [:]

    /// Asks all workers.
    ///
    /// - Throws: `AMQPError`, when the question can't be sent.
    static func ask(_ celery: Celery) async throws -> (stats: CeleryMap, queues: CeleryMap) {
        try await celery.inspect(timeout: patience).statsAndQueues()
    }

    /// - Parameter now: Seconds, when they answered.
    mutating func read(stats: CeleryMap, queues: CeleryMap, now: Double) -> [Reading] {
        var next: [String: (time: Double, cpu: Double)] = [:]
        let totals = exchange(&lastTotals, with: [:])
        let readings = stats.map { name, stats in
            let own = stats["chard"]
            let machine = own?["machine"]
            var reading = Reading()
            (reading.node, reading.isChard) = (name, own != nil)
            if let tasks = stats["total"]?.mapValue?.values.compactMap(\.doubleValue).reduce(0, +), tasks.isFinite {
                lastTotals[name] = (now, tasks)
                if let before = totals[name], now > before.time, tasks >= before.tasks {
                    reading.startRate = (tasks - before.tasks) / (now - before.time)
                }
            }
            (reading.pod, reading.namespace) = (own?["pod"]?["name"]?.stringValue, own?["pod"]?["namespace"]?.stringValue)
            reading.queues = (queues[name]?.arrayValue ?? []).compactMap { $0["name"]?.stringValue }
            // The queue of process reports has a thousand slots, which no task can use.
            let reports = own?["slots"]?[QueueCatalogue.processQueue]?.doubleValue ?? 0
            reading.slots = max(1, (stats["pool"]?["max-concurrency"]?.doubleValue ?? 1) - reports)
            reading.running = own?["running"]?.doubleValue
            reading.slotsByQueue = Self.counts(own?["slots"])
            reading.runningByQueue = Self.counts(own?["running-by-queue"])
            reading.atServers = Self.counts(own?["at-servers"])
            if let limit = own?["time-limit"] { reading.timeLimit = limit.doubleValue ?? .infinity }
            reading.processors = machine?["processors"]?.doubleValue
            if let cpu = machine?["cpu_seconds"]?.doubleValue {
                next[name] = (now, cpu)
                if let before = last[name], now > before.time, cpu >= before.cpu {
                    reading.processorsUsed = (cpu - before.cpu) / (now - before.time)
                }
            }
            if let total = machine?["memory_total"]?.doubleValue, total > 0,
                let available = machine?["memory_available"]?.doubleValue
            {
                reading.memory = (total - available) / total * 100
            }
            return reading
        }
        last = next
        return readings
    }

    private static func counts(_ value: CeleryValue?) -> [String: Double] {
        let pairs = (value?.mapValue ?? [:]).map { ($0.key, $0.value.doubleValue ?? 0) }
        return Dictionary(pairs) { first, _ in first }
    }
}

extension ServiceSample {
    /// Takes over what the workers of a service say.
    ///
    /// - Parameters:
    ///   - cpuLimit: Processors that one replica may use; nil: all of its machine.
    ///   - consumersByQueue: How many workers the broker gives messages to.
    mutating func add(_ workers: [WorkerGauge.Reading], cpuLimit: Double?, consumersByQueue: [String: Int]) {
        guard !workers.isEmpty else {
            if running > 0 { missing.append("no worker for these queues has replied") }
            return
        }
        func mean(_ figure: (WorkerGauge.Reading) -> Double?) -> Double? {
            let known = workers.compactMap(figure)
            return known.isEmpty ? nil : known.reduce(0, +) / Double(known.count)
        }
        cpu = mean { worker in
            guard let used = worker.processorsUsed, let all = cpuLimit ?? worker.processors, all > 0 else { return nil }
            return used / all * 100
        }
        memory = mean(\.memory)
        slots = mean(\.slots)
        // Messages bring limits of their own.
        if let longest = workers.compactMap(\.timeLimit).max(), let time = taskTime {
            taskTime = longest.isFinite ? max(time, longest) : nil
        }
        let told = workers.compactMap(\.running)
        let silent = workers.filter { $0.running == nil }
        let most = silent.reduce(0) { $0 + $1.slots }
        // The tasks of those that do not tell them are among the messages that are held.
        if silent.isEmpty || held != nil { busy = told.reduce(0, +) + min(most, held ?? 0) }
        if workers.count < running {
            missing.append("\(running - workers.count) of \(running) replicas have not replied")
            busy = nil
        }
        // Others may consume the same queues: their answers must not stand for those of a replica that is silent.
        for (queue, count) in consumersByQueue.sorted(by: { $0.key < $1.key }) {
            let answered = workers.count { $0.queues.contains(queue) }
            guard answered < count else { continue }
            missing.append("\(count - answered) of \(count) workers for queue \(queue) have not replied")
            busy = nil
        }
    }
}
