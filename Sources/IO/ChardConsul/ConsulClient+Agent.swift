import ChardIO

/// What the agent itself knows: the services of its machine.
extension ConsulClient {
    /// Registers the service, or changes what is registered under its id.
    package func register(_ service: ConsulService) async throws {
        _ = try await send(
            "PUT",
            "agent/service/register",
            query: [("replace-existing-checks", "true")],
            body: service.json,
            local: true,
            attempt: "registering \(service.id)"
        )
    }

    /// Forgets the service; it is no error when it is not known.
    package func deregister(_ id: String) async throws {
        let path = "agent/service/deregister/\(URLParts.encode(id))"
        _ = try await send("PUT", path, allowed: [404], local: true, attempt: "deregistering \(id)")
    }

    /// Waits until the service is not as it was when `hash` was told, at most for `wait`.
    ///
    /// - Returns: The new hash; nil when the agent does not know the service (any more).
    package func watchOwn(_ id: String, hash: String?, wait: Duration) async throws -> String? {
        var query: [(String, String?)] = []
        if let hash { query = [("hash", hash), ("wait", wait.consulText)] }
        let answer = try await send(
            "GET",
            "agent/service/\(URLParts.encode(id))",
            query: query,
            wait: hash == nil ? .zero : wait,
            allowed: [404],
            local: true,
            attempt: "looking for \(id)"
        )
        return answer.status == 404 ? nil : answer.hash ?? ""
    }
}
