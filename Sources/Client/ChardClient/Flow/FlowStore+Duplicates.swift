import ChardRedis

/// Claims, bursts and followers in Redis. The Lua files of `DuplicateScripts` describe the keys.
extension FlowStore {
    private func claimKeys(_ key: String) -> [any RedisArgument] {
        ["\(prefix)unique:\(key)", "\(prefix)claim:\(key)"]
    }
    private var claimIndex: String { "\(prefix)claims" }
    private func followers(_ id: String) -> String { "\(prefix)same:\(id)" }
    private func ended(_ id: String) -> String { "\(prefix)ended:\(id)" }
    private func followed(_ queue: String) -> String { "\(prefix)followed:\(queue)" }
    private func watched(_ queue: String) -> String { "\(prefix)watched:\(queue)" }

    func claim(_ key: String) async throws -> Claim? {
        Self.claim(try await client.evaluate(DuplicateScripts.readClaim, keys: claimKeys(key)))
    }

    func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap {
        let change = ClaimChange(key, to: new, lifetime: lifetime, listedFor: listedFor)
        return Self.swap(try await evaluate(DuplicateScripts.swapClaim, change, from: expected))
    }

    func startClaim(_ change: ClaimChange, from expected: Claim?, watching run: String?) async throws -> ClaimSwap {
        let arguments: [any RedisArgument] = [run ?? "", HoldLimits.lease.milliseconds]
        let keys = [watched(change.claim.queue)]
        return Self.swap(try await evaluate(DuplicateScripts.startClaim, change, from: expected, keys, arguments))
    }

    func endClaim(
        _ change: ClaimChange,
        from held: Claim,
        closingFor time: Duration,
        watched run: String?
    ) async throws -> Bool {
        let keys = [watched(held.queue), followers(held.id)]
        return try await evaluate(DuplicateScripts.endClaim, change, from: held, keys, [run ?? "", time.milliseconds])
            .integer == 1
    }

    /// Runs a script that includes `claim_swapping.lua`.
    private func evaluate(
        _ script: RedisScript,
        _ change: ClaimChange,
        from expected: Claim?,
        _ moreKeys: [any RedisArgument] = [],
        _ moreArguments: [any RedisArgument] = []
    ) async throws -> RedisValue {
        let new = change.claim
        let arguments: [any RedisArgument] = [
            expected.map { $0.token + $0.state.rawValue } ?? "",
            new.id,
            new.token,
            new.state.rawValue,
            new.queue,
            new.delay.milliseconds,
            new.ignoresResult ? 1 : 0,
            max(1, change.lifetime.milliseconds),
            change.listedFor.milliseconds,
            change.key,
        ]
        let keys = claimKeys(change.key) + [claimIndex, ended(new.id)]
        return try await client.evaluate(script, keys: keys + moreKeys, arguments: arguments + moreArguments)
    }

    private static func swap(_ reply: RedisValue) -> ClaimSwap { reply.integer == 1 ? .swapped : .found(claim(reply)) }

    /// Reads the fields that `claim.lua` returns.
    private static func claim(_ reply: RedisValue) -> Claim? {
        let fields = (reply.array ?? []).compactMap(\.text)
        guard fields.count == 8, let state = Claim.State(rawValue: fields[2]) else { return nil }
        var claim = Claim(id: fields[0], token: fields[1], state: state)
        claim.queue = fields[3]
        claim.delay = duration(fields[4])
        claim.ignoresResult = fields[5] == "1"
        claim.age = duration(fields[6])
        claim.idle = duration(fields[7])
        return claim
    }

    private static func duration(_ milliseconds: String) -> Duration { .milliseconds(Double(milliseconds) ?? 0) }

    func claimKeys(from offset: Int, count: Int) async throws -> [String] {
        let reply = try await client.evaluate(
            DuplicateScripts.listClaims,
            keys: [claimIndex],
            arguments: [offset, count]
        )
        return (reply.array ?? []).compactMap(\.text)
    }

    func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn {
        let reply = try await client.evaluate(
            DuplicateScripts.burst,
            keys: ["\(prefix)burst:\(key)", ended(BurstMember.taskID(of: member.name))],
            arguments: [
                member.name, rule.wait.milliseconds, rule.atMost?.milliseconds ?? 0, member.round, member.channel,
                Int(member.place),
            ]
        )
        let words = (reply.array ?? []).compactMap(\.text)
        switch (words.first, words.count) {
        case ("wait", 3): return .wait(Self.duration(words[1]), round: Int(words[2]) ?? 1)
        case ("after", 2): return .after(words[1])
        default: return .run
        }
    }

    func leaveBurst(_ key: String, member: String) async throws -> String? {
        try await client.evaluate(DuplicateScripts.leaveBurst, keys: ["\(prefix)burst:\(key)"], arguments: [member])
            .text
    }

    func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following {
        let reply = try await client.evaluate(
            DuplicateScripts.addFollower,
            keys: [followers(id), ended(id), ended(follower.id)],
            arguments: [follower.text, Duration.seconds(7 * 86_400).milliseconds, id, time.milliseconds]
        )
        let words = (reply.array ?? []).compactMap(\.text)
        guard words.count == 2 else { return .added }
        if words[0] == ">" { return .forwarded(to: words[1]) }
        return .ended(FollowedEnd(succeeded: words[0] == "1", age: Self.duration(words[1])))
    }

    func close(_ id: String, succeeded: Bool, for time: Duration) async throws {
        let arguments: [any RedisArgument] = [succeeded ? 1 : 0, time.milliseconds]
        _ = try await client.evaluate(DuplicateScripts.setEndMark, keys: [ended(id)], arguments: arguments)
    }

    func followers(of id: String) async throws -> [String] {
        let reply = try await client.send(RedisCommand("LRANGE", key: followers(id), 0, 999))
        return (reply.array ?? []).compactMap(\.text)
    }

    func answered(_ followers: [String], of id: String) async throws -> Bool {
        let key = self.followers(id)
        return try await client.evaluate(DuplicateScripts.removeFollowers, keys: [key], arguments: followers).integer
            ?? 0 > 0
    }

    private func originalKeys(_ queue: String) -> [any RedisArgument] {
        [followed(queue), "\(prefix)followed-until:\(queue)"]
    }

    func watchOriginal(_ original: FollowedTask, in queue: String, after delay: Duration, isSilent: Bool) async throws {
        _ = try await client.evaluate(
            DuplicateScripts.watchOriginal,
            keys: originalKeys(queue) + [followers(original.id)],
            arguments: ["\(original.task)\t\(original.id)", delay.milliseconds, isSilent ? 1 : 0]
        )
    }

    func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]? {
        guard try await exists(followed(queue)) else { return nil }
        let reply = try await client.evaluate(DuplicateScripts.dueOriginals, keys: originalKeys(queue))
        return (reply.array ?? []).compactMap(\.text).map { text in
            let task = text.dropFirst().prefix { $0 != "\t" }
            return (FollowedTask(task: String(task), id: String(text.dropFirst(task.count + 2))), text.first == "1")
        }
    }

    func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool {
        try await client.evaluate(
            DuplicateScripts.unwatchOriginal,
            keys: originalKeys(queue) + [followers(original.id)],
            arguments: ["\(original.task)\t\(original.id)"]
        ).integer == 1
    }

    func watch(_ run: String, in queue: String) async throws {
        let arguments: [any RedisArgument] = [run, HoldLimits.lease.milliseconds]
        _ = try await client.evaluate(DuplicateScripts.watchRun, keys: [watched(queue)], arguments: arguments)
    }

    func unwatch(_ run: String, in queue: String) async throws {
        _ = try await client.send(RedisCommand("ZREM", key: watched(queue), run))
    }

    func lapsedRuns(in queue: String) async throws -> [String] {
        guard try await exists(watched(queue)) else { return [] }
        let reply = try await client.evaluate(DuplicateScripts.listExpiredRuns, keys: [watched(queue)])
        return (reply.array ?? []).compactMap(\.text)
    }

    /// Saves an idle worker a script, because some hosts bill each command in it.
    private func exists(_ key: String) async throws -> Bool {
        try await client.send(RedisCommand("EXISTS", key: key)).integer != 0
    }
}
