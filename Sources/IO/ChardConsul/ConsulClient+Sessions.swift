import ChardHTTP

/// Sessions: what holds locks, and lets go of them when nobody renews it.
extension ConsulClient {
    /// Makes a session that ends unless it is renewed.
    ///
    /// It depends on no health check, so that nothing but its time, or somebody's order, ends it.
    ///
    /// - Parameters:
    ///   - ttl: 10 s to 1 d. Consul never ends it sooner, but may take twice as long.
    ///   - lockDelay: How long its locks stay closed after it ended out of turn.
    /// - Returns: Its id.
    package func createSession(name: String, ttl: Duration, lockDelay: Duration) async throws -> String {
        struct Made: Decodable { var ID: String }
        let attempt = "creating the session \"\(name)\""
        let body: JSONValue = .object([
            "Name": .string(name), "TTL": .string(ttl.consulText), "LockDelay": .string(lockDelay.consulText),
            "Behavior": .string("release"), "Checks": .array([]), "NodeChecks": .array([]),
        ])
        let answer = try await send("PUT", "session/create", body: body, attempt: attempt)
        return try decode(Made.self, answer, attempt: attempt).ID
    }

    /// - Returns: Whether it still exists.
    package func renewSession(_ id: String) async throws -> Bool {
        let path = "session/renew/\(id)"
        return try await send("PUT", path, allowed: [404], attempt: "renewing a session").status != 404
    }

    package func destroySession(_ id: String) async throws {
        _ = try await send("PUT", "session/destroy/\(id)", attempt: "destroying a session")
    }
}
