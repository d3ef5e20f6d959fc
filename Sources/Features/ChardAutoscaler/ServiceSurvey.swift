import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHTTP
import ChardIO
import ChardKubernetes
import OrderedCollections

/// Gathers what the rules want to know of all services: one question each to the engine, the broker and the workers.
struct ServiceSurvey: Sendable {
    struct Result: Sendable {
        /// By name; those that do not exist are missing.
        var services: [String: (workload: Workload, sample: ServiceSample)] = [:]
        var platformProblem: String?
        var figuresProblem: String?
    }

    private static let storeTimeout = Duration.seconds(2)

    private let celery: Celery
    private let settings: AutoscaleSettings
    private let platform: any ScalingPlatform
    private let inspector: (any QueueInspector)?
    private var workers = WorkerGauge()
    private var queues = QueueGauge()
    /// The queues that are paused as a whole; the last known ones while Redis is unavailable.
    private var paused: Set<String> = []
    private var knowsPauses = false
    /// The holding queues of fairness, kept in the same way.
    private var backlogs: Set<String> = []
    /// The servers that each queue's tasks wait for, kept in the same way.
    private var bottlenecks: [String: [Bottleneck]] = [:]
    /// The number of lost tasks in each queue, kept in the same way.
    private var lost: [String: Int] = [:]

    init(_ celery: Celery, _ settings: AutoscaleSettings, _ platform: any ScalingPlatform) {
        self.celery = celery
        self.settings = settings
        self.platform = platform
        inspector = celery.configuration.makeQueueInspector(watching: settings.services.flatMap(\.queues))
    }

    /// Asks all at once. What fails is missing in the samples, and said in the result.
    mutating func look() async -> Result {
        let ((found, queues, answers), (pauses, lines, servers), lostCounts) = await concurrently(
            { [platform, settings, inspector, celery] in
                await concurrently(
                    { await Self.attempt { try await platform.workloads(named: settings.services.map(\.name)) } },
                    { await Self.attempt { try await Self.ask(inspector) } },
                    { await Self.attempt { try await WorkerGauge.ask(celery) } }
                )
            },
            { [celery] in await Self.askFlow(celery) },
            { [celery] in try? await celery.lostTaskCounts(timeout: Self.storeTimeout) }
        )
        backlogs = lines ?? backlogs
        bottlenecks = servers ?? bottlenecks
        lost = lostCounts ?? lost
        if let pauses {
            (paused, knowsPauses) = (Set(pauses.filter(\.isOfWholeQueue).compactMap(\.queue)), true)
        }
        var result = Result(platformProblem: found.problem)
        result.figuresProblem = queues.problem ?? answers.problem
        let now = MonotonicTime.now.seconds
        let readings = answers.value.map { workers.read(stats: $0.stats, queues: $0.queues, now: now) }
        let metrics = queues.value?.mapValues { $0.includingCeleryWorkers(among: readings ?? []) }
        for service in settings.services {
            guard var workload = found.value?.first(where: { $0.name == service.name }) else { continue }
            var sample = ServiceSample(replicas: workload.replicas, running: workload.running)
            (sample.update, sample.placeProblem) = (workload.update, workload.placeProblem)
            describeEnd(service, workload, &sample)
            sample.lost = Double(service.queues.reduce(0) { $0 + lost[$1, default: 0] })
            let own = (readings ?? []).filter { !Set($0.queues).isDisjoint(with: service.queues) }
            if let all = metrics {
                let active = service.queues.filter { !paused.contains($0) }
                let heldUp = ServerGauge.add(active, bottlenecks: bottlenecks, workers: own, to: &sample)
                let flowing = active.filter { !heldUp.contains($0) }
                self.queues.add(flowing, of: all, to: &sample, now: now, time: WallClock.seconds)
                let parked = HoldGauge.add(
                    service.queues,
                    of: all,
                    paused: paused,
                    heldUp: heldUp,
                    backlogs: backlogs,
                    to: &sample
                )
                self.queues.addAges(of: parked, to: &sample, now: now, time: WallClock.seconds)
                HoldGauge.addFetched(service.queues, of: all, to: &sample)
                if !knowsPauses { sample.paused = nil }
            } else {
                sample.missing.append(queues.problem ?? "management.url is not set")
            }
            if let readings {
                let consumers = service.queues.reduce(into: [String: Int]()) { $0[$1] = metrics?[$1]?.consumers }
                sample.add(own, cpuLimit: workload.cpuLimit, consumersByQueue: consumers)
                if let namespace = workload.pods?.client.namespace {
                    let local = readings.filter { $0.pod != nil && $0.namespace ?? namespace == namespace }
                    workload.pods?.workers = Dictionary(grouping: local) { $0.pod ?? "" }
                    sample.canDrain = workload.pods?.canDrain ?? false
                }
            } else {
                sample.missing.append(answers.problem ?? "the workers were not queried")
            }
            if sample.slots == nil { sample.slots = slots(service) }
            result.services[service.name] = (workload, sample)
        }
        return result
    }

    /// What the settings give a worker of these queues, while none has said it.
    private func slots(_ service: AutoscaleSettings.Service) -> Double {
        Double(service.queues.reduce(0) { $0 + celery.configuration.catalogue.queue(named: $1).concurrency })
    }

    private func describeEnd(
        _ service: AutoscaleSettings.Service,
        _ workload: Workload,
        _ sample: inout ServiceSample
    ) {
        let configuration = celery.configuration
        sample.graceTime = min(workload.gracePeriod, configuration.worker.gracePeriod.secondsValue)
        let limits = service.queues.map { configuration.catalogue.longestTimeLimit(inQueue: $0)?.secondsValue }
        sample.taskTime = limits.contains(nil) ? nil : limits.compactMap { $0 }.max()
    }

    // MARK: Asking

    private static func ask(_ inspector: (any QueueInspector)?) async throws -> [String: QueueMetrics]? {
        guard let queues = try await inspector?.metrics() else { return nil }
        return Dictionary(queues.map { ($0.name, $0) }, uniquingKeysWith: { $1 })
    }

    private static func askFlow(_ celery: Celery) async -> ([Pause]?, Set<String>?, [String: [Bottleneck]]?) {
        guard let flow = try? FlowControl(celery) else { return (nil, nil, nil) }
        let timeout = storeTimeout
        return await concurrently(
            { try? await withTimeout(timeout, "reading pauses") { try await flow.pauses() } },
            { try? await withTimeout(timeout, "reading parked tasks") { try await flow.backlogs() } },
            { try? await withTimeout(timeout, "reading awaited servers") { try await flow.bottlenecks() } }
        )
    }

    private static func attempt<Value: Sendable>(
        _ question: @Sendable () async throws -> Value?
    ) async -> (value: Value?, problem: String?) {
        do { return (try await question(), nil) } catch { return (nil, "\(error)") }
    }
}

extension MonotonicTime {
    var seconds: Double { Double(nanoseconds) / 1e9 }
}
