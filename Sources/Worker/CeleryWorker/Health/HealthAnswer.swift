import CeleryProtocol
import ChardChildProcesses
import Foundation
import OrderedCollections

/// What is answered to `GET /health`, `/ready`, `/live` and `/metrics`.
package struct HealthAnswer: Sendable {
    /// An HTTP status: 200, or 503.
    package var status: Int
    package var contentType: String
    package var body: [UInt8]

    package enum Path: String, Sendable, CaseIterable {
        /// Whether it does its work: what Consul's check asks.
        case health = "/health"
        /// Whether it takes on work as it should.
        case ready = "/ready"
        /// Whether it lives; if not, it should be started anew.
        case live = "/live"
        case metrics = "/metrics"
    }

    package static func make(
        _ path: Path,
        of source: any HealthSource,
        certificates: CertificateReport = CertificateReport([])
    ) async -> HealthAnswer {
        var report = await source.health()
        if let verdict = certificates.verdict { report.checks.append(.init("certificates", verdict)) }
        func json(isGood: Bool, status: String? = nil) -> HealthAnswer {
            Self.json(report, of: source, isGood: isGood, status: status, certificates: certificates)
        }
        switch path {
        case .health: return json(isGood: report.isHealthy)
        case .ready: return json(isGood: report.isReady)
        case .live: return json(isGood: report.isLive, status: report.isLive ? "ok" : "hung")
        case .metrics:
            return HealthAnswer(
                status: 200,
                contentType: PrometheusText.contentType,
                body: text(report, source, certificates).bytes
            )
        }
    }

    /// - Parameter status: What was asked for, where that is less than the whole.
    private static func json(
        _ report: ProcessHealth,
        of source: any HealthSource,
        isGood: Bool,
        status: String?,
        certificates: CertificateReport
    ) -> HealthAnswer {
        let status =
            status
            ?? (!report.isLive
                ? "hung"
                : !report.isHealthy ? "failing" : report.isStopping ? "stopping" : report.isReady ? "ok" : "impaired")
        var checks: CeleryMap = [:]
        for check in report.checks { checks[check.name] = .string(word(check.verdict)) }
        for (name, warning) in report.warnings { checks[name] = .string("warning: \(warning)") }
        if certificates.verdict == .fine, let warning = certificates.warning {
            checks["certificates"] = .string("warning: \(warning)")
        }
        let map: CeleryMap = [
            "status": .string(status), "kind": .string(source.kind), "name": .string(source.name),
            "version": .string(ChardVersion.current), "checks": .map(checks),
        ]
        return HealthAnswer(
            status: isGood ? 200 : 503,
            contentType: "application/json; charset=utf-8",
            body: JSONWriter.bytes(.map(map))
        )
    }

    private static func word(_ verdict: ProcessHealth.Verdict) -> String {
        switch verdict {
        case .fine: "ok"
        case .impaired(let text): "impaired: \(text)"
        case .failing(let text): "failing: \(text)"
        case .hung(let text): "hung: \(text)"
        }
    }

    private static func text(
        _ report: ProcessHealth,
        _ source: any HealthSource,
        _ certificates: CertificateReport
    ) -> PrometheusText {
        var text = PrometheusText(reserving: 4096)
        text.family("chard_info", .gauge, "Always 1; the labels identify the program")
        text.sample([("kind", source.kind), ("name", source.name), ("version", ChardVersion.current)], 1)
        text.family("chard_health", .gauge, "1 if the health check passes")
        for check in report.checks { text.sample([("check", check.name)], check.verdict == .fine ? 1 : 0) }
        for metric in source.metrics() + certificates.metrics {
            let kind: PrometheusText.Kind = metric.isCounter ? .counter : .gauge
            text.family(metric.name, metric.distributions.isEmpty ? kind : .histogram, metric.help)
            for sample in metric.samples { text.sample(sample.labels, sample.value) }
            for distribution in metric.distributions { text.write(distribution) }
        }
        text.processFamilies()
        return text
    }
}

extension PrometheusText {
    fileprivate mutating func write(_ distribution: HealthMetric.Distribution) {
        let labels = Self.labels(distribution.labels)
        let bounds = distribution.counts.map { bound, _ in
            Self.lastLabel("le", bound == .infinity ? "+Inf" : "\(bound)")
        }
        samples(labels, suffix: Array("_bucket".utf8), bounds, distribution.counts.map(\.count))
        sample(labels, suffix: Array("_count".utf8), distribution.counts.last?.count ?? 0)
        sample(labels, suffix: Array("_sum".utf8), distribution.sum)
    }

    /// With the names that Prometheus' client libraries give them.
    package mutating func processFamilies() {
        if let usage = ProcessUsage.current {
            family("process_cpu_seconds_total", .counter, "Total user and system CPU time spent in seconds.")
            sample([], usage.userTime + usage.systemTime)
        }
        if let bytes = ProcessUsage.residentBytes {
            family("process_resident_memory_bytes", .gauge, "Resident memory size in bytes.")
            sample([], Double(bytes))
        }
        if let files = try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd") {
            family("process_open_fds", .gauge, "Number of open file descriptors.")
            sample([], Double(files.count))
        }
    }
}
