import CeleryWorker

extension GatewaySettings {
    /// The settings that let the clients of two tenants reach the same data, each with its fix. The gateway does not
    /// start with any. They are not errors of the file, because workers that share it are not affected.
    package var tenantOverlaps: [String] {
        let clients = clientNames.compactMap { access.clients[$0] }.filter(\.policy.isBoundToTenant)
        var overlaps: [String] = []
        for (index, one) in clients.enumerated() {
            for other in clients[..<index] where other.policy.tenant != one.policy.tenant {
                if let overlap = Self.sessionOverlap(other, one) { overlaps.append(overlap) }
                if let overlap = Self.processOverlap(other, one) { overlaps.append(overlap) }
            }
        }
        return overlaps
    }

    private static func sessionOverlap(_ one: GatewayClient, _ other: GatewayClient) -> String? {
        guard let (own, others) = firstOverlap(one.policy.sessions, other.policy.sessions) else { return nil }
        return "the clients \(one.name) and \(other.name) have different tenants, but their sessions \"\(own)\" and "
            + "\"\(others)\" overlap; give each tenant its own prefix, such as \"\(other.name):*\""
    }

    private static func processOverlap(_ one: GatewayClient, _ other: GatewayClient) -> String? {
        let project = one.processAccess.project
        guard project == other.processAccess.project else { return nil }
        guard firstOverlap(one.policy.processes, other.policy.processes) != nil else { return nil }
        return "the clients \(one.name) and \(other.name) have different tenants, but share the durable processes of "
            + "the project \"\(project)\"; give each tenant its own project"
    }

    private static func firstOverlap(_ patterns: [GlobPattern], _ others: [GlobPattern]) -> (String, String)? {
        for pattern in patterns {
            if let other = others.first(where: pattern.overlaps) { return (pattern.text, other.text) }
        }
        return nil
    }
}
