import ChardClient
import ChardIO
import ChardRedis

extension RedisResults: TokenStore {
    /// Without a reply the task runs anyway, so it must not wait for long.
    private static let tokenTimeout = Duration.seconds(2)

    package func claim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await claim(token, of: key, mode: "claim")
    }

    package func mayClaim(_ token: MessageToken, of key: String) async throws -> Bool {
        try await claim(token, of: key, mode: "check")
    }

    private func claim(_ token: MessageToken, of key: String, mode: String) async throws -> Bool {
        // A prefix with a hash tag needs no second one, which would take the key out of the ACL pattern `PREFIXchard-*`.
        let plain = commands.globalPrefix + "chard-tokens"
        let tagged = commands.globalPrefix + "{chard-tokens}"
        let claims = commands.isCluster && !RedisSlot.hasTag(plain) ? tagged : plain
        let former = commands.isCluster && claims != tagged ? tagged : ""
        let reply = try await client.evaluate(
            Self.claimTokenScript,
            keys: [claims, claims + ":before"],
            arguments: [key, token.isRepeat ? "r" : "f", token.copy, TokenTable.generation, former, mode],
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

    /// The rule of ``MessageToken/claiming(from:)``. A claim is `r` for a repeat or else `f`, and then its holder's copy.
    ///
    /// Keys: the newest claims, the earlier ones. Arguments: the message, `r` or `f`, the copy, the claims per hash,
    /// the name of the claims in format 5, if it differs, and `claim` or `check`. That name is not a key, because the user
    /// may lack permission for it.
    private static let claimTokenScript = RedisScript(
        """
        local kind, holder = ARGV[2], redis.call('HGET', KEYS[1], ARGV[1]) or redis.call('HGET', KEYS[2], ARGV[1])
        if not holder and ARGV[5] ~= '' then
          for _, former in ipairs({ARGV[5], ARGV[5] .. ':before'}) do
            if not holder and (not redis.acl_check_cmd or redis.acl_check_cmd('HGET', former, ARGV[1])) then
              local found = redis.pcall('HGET', former, ARGV[1])
              holder = type(found) == 'string' and found
            end
          end
        end
        if holder then
          local copy = string.sub(holder, 2) .. '.'
          if string.sub(holder, 1, 1) == 'r' then kind = 'r' end
          if kind == 'r' and string.sub(ARGV[3] .. '.', 1, #copy) ~= copy then return 0 end
        end
        if ARGV[6] == 'check' then return 1 end
        local left = redis.call('TTL', KEYS[1])
        if left >= 0 and (left < 86400 or redis.call('HLEN', KEYS[1]) >= tonumber(ARGV[4])) then
          redis.call('UNLINK', KEYS[2])
          redis.call('RENAME', KEYS[1], KEYS[2])
          left = -1
        end
        redis.call('HSET', KEYS[1], ARGV[1], kind .. ARGV[3])
        if left < 0 then redis.call('EXPIRE', KEYS[1], 172800) end
        return 1
        """
    )

    /// Arguments: the time of the newest record that may be taken. Returns an empty text for a newer one.
    private static let takeNameScript = RedisScript(
        """
        local time, name = string.match(redis.call('GET', KEYS[1]) or '', '^(%d+) (.+)$')
        if not name then return false end
        if tonumber(time) > tonumber(ARGV[1]) then return '' end
        redis.call('DEL', KEYS[1])
        return name
        """
    )

    private static let forgetNameScript = RedisScript(
        """
        if string.match(redis.call('GET', KEYS[1]) or '', ' (.+)$') == ARGV[1] then redis.call('DEL', KEYS[1]) end
        return 1
        """
    )
}
