import CeleryWorker
import ChardIO
import ChardServices
import Synchronization

/// The health checks and metrics of a replica.
final class GatewayHealth: HealthSource {
    /// The labels of the counter of requests.
    private struct Outcome: Hashable {
        var operation: String
        var status: Int
        var client: String
    }

    /// The histogram of one operation's durations.
    private struct Durations {
        /// The number of requests in each bucket. The counts are not cumulative.
        var counts = [Int](repeating: 0, count: bucketBounds.count)
        var sum = 0.0
    }

    private struct Counters {
        var outcomes: [Outcome: Int] = [:]
        var durationsByOperation: [String: Durations] = [:]
    }

    /// The upper bound of each bucket, in seconds.
    private static let bucketBounds = [0.001, 0.005, 0.025, 0.1, 0.5, 2, 10, 60, Double.infinity]

    let kind = "gateway"
    /// The replica's name. It contains the port, which distinguishes the replicas of one machine.
    var name: String { "gateway-\(port.load(ordering: .relaxed))@\(Hostname.full)" }
    let port = Atomic(0)
    let tags: [String] = []
    let load = ServerLoad()
    private let gateway: Gateway
    private let counters = Mutex(Counters())

    init(_ gateway: Gateway) { self.gateway = gateway }

    /// Adds a request whose response is about to begin to the metrics.
    func count(_ operation: String, status: Int, client: String?, since start: MonotonicTime) {
        let seconds = Double(MonotonicTime.now.nanoseconds(since: start)) / 1e9
        let bucket = Self.bucketBounds.firstIndex { seconds <= $0 } ?? Self.bucketBounds.count - 1
        counters.withLock { counters in
            counters.outcomes[Outcome(operation: operation, status: status, client: client ?? ""), default: 0] += 1
            counters.durationsByOperation[operation, default: Durations()].counts[bucket] += 1
            counters.durationsByOperation[operation]?.sum += seconds
        }
    }

    func health() async -> ProcessHealth {
        var checks: [ProcessHealth.Check] = []
        for part in gateway.parts { checks += await part.checks() }
        checks.append(ProcessHealth.Check("work", gateway.context.celery.troubles.verdict))
        let isStopping = load.isStopping.load(ordering: .relaxed)
        return ProcessHealth(checks: checks, isStopping: isStopping, warnings: gateway.context.celery.denials.warnings)
    }

    /// The response to a health endpoint or `/metrics`.
    func reply(to path: HealthAnswer.Path) async -> Reply {
        let context = gateway.context
        let files = context.celery.configuration.certificateFiles(of: kind, servers: [kind: context.settings.tls])
        var response = await HealthAnswer.make(
            path,
            of: self,
            certificates: CertificateReport(files, isDetailed: false)
        )

        // An impairment, such as an outage of one further environment, affects all replicas alike. A load balancer that
        // dropped them all would turn it into a full outage.
        if path == .ready, response.status != 200 {
            let health = await health()
            if health.isHealthy, !health.isStopping { response.status = 200 }
        }
        return Reply(response.status, bytes: response.body, contentType: response.contentType)
    }

    func metrics() -> [HealthMetric] {
        let snapshot = counters.withLock { $0 }
        let requests = snapshot.outcomes.map { outcome, count in
            let labels = [
                ("operation", outcome.operation),
                ("status", "\(outcome.status)"),
                ("client", outcome.client),
            ]
            return (labels: labels, value: Double(count))
        }
        let histograms = snapshot.durationsByOperation.map { operation, durations in
            let cumulative = Self.bucketBounds.enumerated().map { index, bound in
                (bound: bound, count: durations.counts[...index].reduce(0, +))
            }
            return HealthMetric.Distribution(labels: [("operation", operation)], counts: cumulative, sum: durations.sum)
        }

        let connections = load.connections.load(ordering: .relaxed)
        let openRequests = load.requests.load(ordering: .relaxed)
        var metrics = [
            HealthMetric("chard_gateway_requests_total", isCounter: true, "API requests that were answered", requests),
            HealthMetric("chard_gateway_connections", "Open connections", Double(connections)),
            HealthMetric(
                "chard_gateway_open_requests",
                "Requests in progress, including waits and streams",
                Double(openRequests)
            ),
        ]
        if !histograms.isEmpty {
            metrics.append(HealthMetric("chard_gateway_request_seconds", "Time until the response began", histograms))
        }
        return metrics + gateway.parts.flatMap { $0.metrics() }
    }
}
