import ChardIO

/// The whole of what the cluster knows, for those who look. Any server may answer, also one that knows no leader: what
/// it says may then be old, which is better than nothing.
extension ConsulClient {
    /// The names of all services, sorted.
    package func serviceNames() async throws -> [String] {
        let attempt = "listing services"
        let answer = try await send("GET", "catalog/services", query: Self.anyServer, attempt: attempt)
        return try decode([String: [String]].self, answer, attempt: attempt).keys.sorted()
    }

    /// All instances of the service, healthy or not, by their ids.
    package func allInstances(of service: String) async throws -> [ConsulInstance] {
        let attempt = "checking the health of service \(service)"
        let path = "health/service/\(URLParts.encode(service))"
        let answer = try await send("GET", path, query: Self.anyServer, attempt: attempt)
        return try decode([ConsulInstance].self, answer, attempt: attempt).sorted {
            ($0.id, $0.node) < ($1.id, $1.node)
        }
    }

    /// Consul's own servers as `address:port`, sorted, and which of them leads; nil: they have elected none.
    package func servers() async throws -> (peers: [String], leader: String?) {
        let attempt = "listing Consul's servers"
        let peers = try decode([String].self, await send("GET", "status/peers", attempt: attempt), attempt: attempt)
        let leader = try decode(String.self, await send("GET", "status/leader", attempt: attempt), attempt: attempt)
        return (peers.sorted(), leader.isEmpty ? nil : leader)
    }

    private static let anyServer: [(String, String?)] = [("stale", nil)]
}
