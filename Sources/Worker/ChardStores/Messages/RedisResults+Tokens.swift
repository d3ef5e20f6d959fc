import ChardClient
import ChardIO
import ChardRedis

extension RedisResults: TokenStore {
    /// Without a reply the task runs anyway, so it must not wait for long.
    private static let tokenTimeout = Duration.seconds(2)

    package func claim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await evaluate(Self.claimTokenScript, token, of: key, moreArguments: [TokenTable.generation])
    }

    package func mayClaim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await evaluate(Self.checkTokenScript, token, of: key)
    }

    /// Runs a script that includes `token_rule.lua`, and returns whether the token's copy may run.
    private func evaluate(
        _ script: RedisScript,
        _ token: MessageToken,
        of key: String,
        moreArguments: [any RedisArgument] = []
    ) async throws -> Bool {
        // A prefix with a hash tag needs no second one, which would take the key out of the ACL pattern `PREFIXchard-*`.
        let plain = commands.globalPrefix + "chard-tokens"
        let tagged = commands.globalPrefix + "{chard-tokens}"
        let claims = commands.isCluster && !RedisSlot.hasTag(plain) ? tagged : plain
        let former = commands.isCluster && claims != tagged ? tagged : ""

        let arguments: [any RedisArgument] = [key, token.isRepeat ? "r" : "f", token.copy, former]
        let reply = try await client.evaluate(
            script,
            keys: [claims, claims + ":before"],
            arguments: arguments + moreArguments,
            timeout: Self.tokenTimeout
        )
        return reply.integer != 0
    }

    package func assign(_ names: [(key: String, name: String)]) async throws {
        let now = WallClock.microseconds / 1000
        let all = names.map { RedisCommand("SET", key: nameKey($0.key), "\(now) \($0.name)", "EX", Receipt.lifetime) }
        _ = try await client.pipeline(all, timeout: Self.tokenTimeout)
    }

    package func takeName(of key: String, olderThan age: Duration) async throws -> AssignedName {
        let newest = age > .zero ? Int(WallClock.microseconds / 1000) - Int(age.nanoseconds / 1_000_000) : .max
        let reply = try await client.evaluate(
            Self.takeNameScript,
            keys: [nameKey(key)],
            arguments: [newest],
            timeout: Self.tokenTimeout
        )
        guard let name = reply.text else { return .missing }
        return name.isEmpty ? .recent : .taken(name)
    }

    package func forget(_ name: String, of key: String) async throws {
        _ = try await client.evaluate(Self.forgetNameScript, keys: [nameKey(key)], arguments: [name])
    }

    private func nameKey(_ key: String) -> String { commands.globalPrefix + "chard-token-" + key }

    private static let claimTokenScript = LuaLibrary.stores.script(PackageResources.token_claim_lua)
    private static let checkTokenScript = LuaLibrary.stores.script(PackageResources.token_check_lua)
    private static let takeNameScript = LuaLibrary.stores.script(PackageResources.token_take_name_lua)
    private static let forgetNameScript = LuaLibrary.stores.script(PackageResources.token_forget_name_lua)
}
