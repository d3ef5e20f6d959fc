import ChardHTTP
import Foundation

/// A Lease (`coordination.k8s.io/v1`), which serves as the lock of a leader election.
package struct KubernetesLease: Sendable, Codable {
    package struct Metadata: Sendable, Codable {
        package var name: String
        /// Nil until the Lease is created.
        package var resourceVersion: String?
        package var annotations: [String: String]?
        // An update replaces the whole object, so these must be sent back.
        var labels: [String: String]?
        var ownerReferences: JSONValue?
    }

    package struct Spec: Sendable, Codable {
        package var holderIdentity: String?
        package var leaseDurationSeconds: Int?
        package var acquireTime: String?
        package var renewTime: String?
        package var leaseTransitions: Int?

        package init() {}
    }

    private var apiVersion = "coordination.k8s.io/v1"
    private var kind = "Lease"
    package var metadata: Metadata
    package var spec: Spec?

    package init(name: String) { metadata = Metadata(name: name) }

    /// The identity of the current holder, or nil if the Lease was released.
    package var holder: String? { spec?.holderIdentity.flatMap { $0.isEmpty ? nil : $0 } }

    /// A time in the API's format, which requires exactly six decimals.
    package static func time(microseconds: Int64) -> String {
        let wholeSeconds = Date(timeIntervalSince1970: Double(microseconds / 1_000_000)).formatted(.iso8601)
        // Adding a million and dropping its digit pads the fraction with zeros.
        let fraction = String(1_000_000 + microseconds % 1_000_000).dropFirst()
        return "\(wholeSeconds.dropLast()).\(fraction)Z"
    }
}

extension KubernetesClient {
    private static let leaseGroup = "apis/coordination.k8s.io/v1"

    /// Reads a Lease. Returns nil if it does not exist.
    package func lease(named name: String) async throws -> KubernetesLease? {
        try await get(path(Self.leaseGroup, "leases", name), attempt: "reading the Lease \(name)")
    }

    /// Creates or updates a Lease. Returns false if another client has done so since it was read.
    package func save(_ lease: KubernetesLease) async throws -> Bool {
        let name = lease.metadata.name
        let isNew = lease.metadata.resourceVersion == nil
        return try await write(
            isNew ? "POST" : "PUT",
            path(Self.leaseGroup, "leases", isNew ? nil : name),
            JSONDecoder().decode(JSONValue.self, from: JSONEncoder().encode(lease)),
            attempt: "writing the Lease \(name)"
        )
    }
}
