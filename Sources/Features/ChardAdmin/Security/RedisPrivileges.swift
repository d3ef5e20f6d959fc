import ChardRedis

/// What a Redis user may do beyond Chard's needs, found without running any of those commands.
package enum RedisPrivileges {
    private static let script = LuaLibrary.standard.script(PackageResources.excess_privileges_lua)

    /// The dangerous commands that any primary allows, or nil before Redis 7, which cannot report them.
    package static func excess(_ client: RedisClient, timeout: Duration) async throws(RedisError) -> [String]? {
        let command = RedisCommand("EVAL", script.source, "0", "key-of-another-application")
        var excess: [String] = []
        for (_, reply) in try await client.askAll(command, timeout: timeout) {
            guard let names = reply.array else { return nil }
            excess += names.compactMap(\.text).filter { !excess.contains($0) }
        }
        return excess
    }

    /// Whether the configured server also serves a client that sends no password.
    package static func acceptsAnonymous(_ url: RedisURL, timeout: Duration) async -> Bool {
        var anonymous = url
        anonymous.user = nil
        anonymous.password = nil
        let client = RedisClient(url: anonymous)
        defer { client.close() }
        return (try? await client.askAll(RedisCommand("DBSIZE"), timeout: timeout)) != nil
    }
}

extension SecurityFinding {
    /// The finding about a Redis user. `excess` is the result of `RedisPrivileges.excess`.
    package static func redisUser(_ setting: String, user: String?, excess: [String]?) -> Self {
        let user = user ?? "default"
        let fix = "create a user with the ACL SETUSER rules in docs/security/permissions.md, and put it in the URL"
        guard let excess else {
            return Self(.note, setting, "cannot check the permissions of user \(user) before Redis 7", fix: fix)
        }
        guard !excess.isEmpty else { return .ok(setting, "user \(user) has no administrative commands") }
        return Self(.problem, setting, "user \(user) can run \(excess.joined(separator: ", "))", fix: fix)
    }

    /// The finding about a server that accepts clients without a password.
    ///
    /// - Parameter hasOtherGuard: Whether a Unix socket's mode or a client certificate may restrict access instead.
    package static func anonymousRedis(_ setting: String, hasOtherGuard: Bool) -> Self {
        Self(
            hasOtherGuard ? .note : .problem,
            setting,
            "Redis accepts commands without a password",
            fix: "give every client a user with a password, then run ACL SETUSER default off"
        )
    }
}
