import CeleryProtocol
import ChardServices

/// The state of a program's certificate files, for its health checks, metrics and `inspect stats`.
package struct CertificateReport: Sendable {
    package let statuses: [CertificateStatus]
    private let isDetailed: Bool

    /// - Parameter isDetailed: Whether the health check names the files.
    package init(_ files: [CertificateFile], isDetailed: Bool = true) {
        statuses = files.map { CertificateStatus($0) }
        self.isDetailed = isDetailed
    }

    /// The verdict for the health checks, or nil without certificates. Only an expired certificate fails `/ready`,
    /// because all replicas tend to reach the warning at once, and they still work.
    var verdict: ProcessHealth.Verdict? {
        guard !statuses.isEmpty else { return nil }
        guard let expired = text(where: { $0 == .expired }) else { return .fine }
        return .impaired(expired)
    }

    /// Describes the certificates that need attention. Nil if all are fine.
    var warning: String? { text { $0 != .ok } }

    private func text(where matches: (CertificateStatus.Level) -> Bool) -> String? {
        let matching = statuses.filter { matches($0.level) }
        guard let first = matching.first else { return nil }
        return isDetailed ? matching.map(\.text).joined(separator: "; ") : "a certificate is \(first.level.rawValue)"
    }

    package var metrics: [HealthMetric] {
        guard !statuses.isEmpty else { return [] }
        func samples(_ value: (CertificateStatus) -> Double?) -> [(labels: [(String, String)], value: Double)] {
            statuses.compactMap { status in
                value(status).map {
                    (labels: [("setting", status.file.setting), ("file", status.file.path)], value: $0)
                }
            }
        }
        return [
            HealthMetric(
                "chard_certificate_expiry_timestamp_seconds",
                "Unix time at which the certificate expires",
                samples { $0.expiry }
            ),
            HealthMetric(
                "chard_certificate_expiring",
                "1 if the certificate expires soon, has expired or cannot be used",
                samples { $0.level == .ok ? 0 : 1 }
            ),
        ]
    }

    /// The entries for `inspect stats`, or nil without certificates.
    package var stats: CeleryValue? {
        let entries = statuses.map { status in
            CeleryValue.map([
                "file": .string(status.file.path),
                "state": .string(status.level.rawValue),
                "expires": status.expiry.map { .double($0) } ?? .null,
                "text": .string(status.text),
            ])
        }
        return entries.isEmpty ? nil : .array(entries)
    }
}

extension WorkerConfiguration {
    /// The certificate files of a program that serves health checks on `health.port`.
    package func certificateFiles(of kind: String) -> [CertificateFile] {
        certificateFiles(of: kind, servers: health.port == nil ? [:] : ["health": health.tls])
    }
}
