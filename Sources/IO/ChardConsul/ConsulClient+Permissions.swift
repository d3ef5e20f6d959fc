import Foundation

/// A permission that Consul's ACLs grant or deny.
package struct ConsulPermission: Sendable, Hashable, Codable, CustomStringConvertible {
    package enum Access: String, Sendable, Codable { case read, write }

    /// The kind of resource, such as `service`, `key` or `session`.
    var resource: String
    /// The name of the service or the key. Consul's response omits an empty one.
    var segment: String?
    var access: Access
    /// Consul's decision. It is set only in a response.
    private var isAllowed: Bool?

    package init(_ access: Access, _ resource: String, _ segment: String) {
        self.resource = resource
        self.segment = segment
        self.access = access
    }

    private enum CodingKeys: String, CodingKey {
        case resource = "Resource"
        case segment = "Segment"
        case access = "Access"
        case isAllowed = "Allow"
    }

    var isMissing: Bool { isAllowed == false }

    package var description: String { "\(access.rawValue) \(resource) \(segment ?? "")" }
}

extension ConsulClient {
    /// Returns the permissions that the token lacks. It uses the same read-only endpoint as Consul's UI.
    package func missing(_ permissions: [ConsulPermission]) async throws -> [ConsulPermission] {
        let attempt = "checking the token's permissions"
        let response = try await send(
            "POST",
            "internal/acl/authorize",
            bytes: [UInt8](try JSONEncoder().encode(permissions)),
            // Consul responds with 401 if ACLs are disabled.
            allowed: [401],
            attempt: attempt
        )
        guard response.status != 401 else { return [] }
        return try decode([ConsulPermission].self, response, attempt: attempt).filter(\.isMissing)
    }
}
