import CeleryWorker
import ChardIO
import ChardServices
import Synchronization

/// The health checks and metrics of a replica.
final class GatewayHealth: HealthSource {
    private struct Outcome: Hashable {
        var operation: String
        var status: Int
        var client: String
    }

    private struct Durations {
        var counts = [Int](repeating: 0, count: bounds.count)
        var sum = 0.0
    }

    private static let bounds = [0.001, 0.005, 0.025, 0.1, 0.5, 2, 10, 60, Double.infinity]

    let kind = "gateway"
    /// The port tells apart the replicas of one machine.
    var name: String { "gateway-\(port.load(ordering: .relaxed))@\(Hostname.full)" }
    let port = Atomic(0)
    let tags: [String] = []
    let load = ServerLoad()
    private let gateway: Gateway
    private let state = Mutex<(outcomes: [Outcome: Int], durations: [String: Durations])>(([:], [:]))

    init(_ gateway: Gateway) { self.gateway = gateway }

    func count(_ operation: String, status: Int, client: String?, since start: MonotonicTime) {
        let seconds = Double(MonotonicTime.now.nanoseconds(since: start)) / 1e9
        let bucket = Self.bounds.firstIndex { seconds <= $0 } ?? Self.bounds.count - 1
        state.withLock { state in
            state.outcomes[Outcome(operation: operation, status: status, client: client ?? ""), default: 0] += 1
            state.durations[operation, default: Durations()].counts[bucket] += 1
            state.durations[operation]?.sum += seconds
        }
    }

    func health() async -> ProcessHealth {
        var checks: [ProcessHealth.Check] = []
        for part in gateway.parts { checks += await part.checks() }
        checks.append(ProcessHealth.Check("work", gateway.context.celery.troubles.verdict))
        let isStopping = load.isStopping.load(ordering: .relaxed)
        return ProcessHealth(checks: checks, isStopping: isStopping, warnings: gateway.context.celery.denials.warnings)
    }

    func reply(to path: HealthAnswer.Path) async -> Reply {
        let context = gateway.context
        let files = context.celery.configuration.certificateFiles(of: kind, servers: [kind: context.settings.tls])
        var answer = await HealthAnswer.make(path, of: self, certificates: CertificateReport(files, isDetailed: false))
        // An impairment, such as an outage of one further environment, affects all replicas alike. A load balancer that
        // dropped them all would turn it into a full outage.
        if path == .ready, answer.status != 200 {
            let health = await health()
            if health.isHealthy, !health.isStopping { answer.status = 200 }
        }
        return Reply(answer.status, bytes: answer.body, contentType: answer.contentType)
    }

    func metrics() -> [HealthMetric] {
        let (outcomes, durations) = state.withLock { $0 }
        let requests = outcomes.map { outcome, count in
            let labels = [
                ("operation", outcome.operation), ("status", "\(outcome.status)"), ("client", outcome.client),
            ]
            return (labels: labels, value: Double(count))
        }
        let times = durations.map { operation, durations in
            let counts = Self.bounds.indices.map {
                (bound: Self.bounds[$0], count: durations.counts[...$0].reduce(0, +))
            }
            return HealthMetric.Distribution(labels: [("operation", operation)], counts: counts, sum: durations.sum)
        }
        let connections = load.connections.load(ordering: .relaxed)
        let open = load.requests.load(ordering: .relaxed)
        var own = [
            HealthMetric("chard_gateway_requests_total", isCounter: true, "API requests that were answered", requests),
            HealthMetric("chard_gateway_connections", "Open connections", Double(connections)),
            HealthMetric(
                "chard_gateway_open_requests",
                "Requests in progress, including waits and streams",
                Double(open)
            ),
        ]
        if !times.isEmpty {
            own.append(HealthMetric("chard_gateway_request_seconds", "Time until the response began", times))
        }
        return own + gateway.parts.flatMap { $0.metrics() }
    }
}
