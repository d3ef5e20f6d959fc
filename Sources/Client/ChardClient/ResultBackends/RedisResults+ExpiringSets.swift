import ChardRedis

extension RedisResults {
    /// Adds members to a sorted set whose scores are the times at which they expire, in seconds since 1970.
    ///
    /// - Parameter limit: Beyond it, those that expire last are removed.
    package func add(
        _ members: [(end: Double, value: any RedisArgument)],
        toExpiringSet key: String,
        now: Double,
        limit: Int? = nil
    ) async throws {
        guard !members.isEmpty else { return }
        var arguments: [any RedisArgument] = [String(now), limit.map(String.init) ?? ""]
        for (end, value) in members { arguments += [String(end), value] }
        _ = try await client.evaluate(Self.addScript, keys: [key], arguments: arguments)
    }

    private static let addScript = LuaLibrary.client.script(PackageResources.expiring_set_add_lua)
}
