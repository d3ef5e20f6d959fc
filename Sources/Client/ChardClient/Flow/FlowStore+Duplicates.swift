import ChardRedis

/// Claims, bursts and followers in Redis. The Lua files of `DuplicateScripts` describe the keys.
extension FlowStore {
    /// How long the list of a task's followers is stored.
    private static let followersLifetime = Duration.seconds(7 * 86_400)
    private static let followersPerPage = 1000

    // MARK: Keys

    private var claimIndexKey: String { "\(prefix)claims" }
    private func claimKeys(_ key: String) -> [any RedisArgument] {
        ["\(prefix)unique:\(key)", "\(prefix)claim:\(key)"]
    }
    private func burstKey(_ key: String) -> String { "\(prefix)burst:\(key)" }
    private func followersKey(_ id: String) -> String { "\(prefix)same:\(id)" }
    private func endMarkKey(_ id: String) -> String { "\(prefix)ended:\(id)" }
    private func originalsKey(_ queue: String) -> String { "\(prefix)followed:\(queue)" }

    /// The keys that `original_keys.lua` describes.
    private func originalKeys(_ queue: String) -> [any RedisArgument] {
        [originalsKey(queue), "\(prefix)followed-until:\(queue)"]
    }

    // MARK: Claims

    func claim(_ key: String) async throws -> Claim? {
        Claim(reply: try await client.evaluate(DuplicateScripts.readClaim, keys: claimKeys(key)))
    }

    func swapClaim(
        _ key: String,
        from expected: Claim?,
        to new: Claim,
        lifetime: Duration,
        listedFor: Duration
    ) async throws -> ClaimSwap {
        let change = ClaimChange(key, to: new, lifetime: lifetime, listedFor: listedFor)
        return ClaimSwap(reply: try await swap(from: expected, to: change, with: DuplicateScripts.swapClaim))
    }

    func endClaim(_ change: ClaimChange, from held: Claim, closingFor time: Duration) async throws -> Bool {
        let reply = try await swap(
            from: held,
            to: change,
            with: DuplicateScripts.endClaim,
            moreKeys: [followersKey(held.id)],
            moreArguments: [time.milliseconds]
        )
        return reply.integer == 1
    }

    /// Runs a script that includes `claim_swapping.lua`.
    private func swap(
        from expected: Claim?,
        to change: ClaimChange,
        with script: RedisScript,
        moreKeys: [any RedisArgument] = [],
        moreArguments: [any RedisArgument] = []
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
        let keys = claimKeys(change.key) + [claimIndexKey, endMarkKey(new.id)]
        return try await client.evaluate(script, keys: keys + moreKeys, arguments: arguments + moreArguments)
    }

    func claimKeys(from offset: Int, count: Int) async throws -> [String] {
        let reply = try await client.evaluate(
            DuplicateScripts.listClaims,
            keys: [claimIndexKey],
            arguments: [offset, count]
        )
        return reply.texts
    }

    // MARK: Bursts

    func burst(_ key: String, _ member: BurstMember, _ rule: Debounce) async throws -> BurstTurn {
        let keys: [any RedisArgument] = [burstKey(key), endMarkKey(BurstMember.taskID(of: member.name))]
        let arguments: [any RedisArgument] = [
            member.name,
            rule.wait.milliseconds,
            rule.atMost?.milliseconds ?? 0,
            member.round,
            member.channel,
            Int(member.place),
        ]
        return BurstTurn(reply: try await client.evaluate(DuplicateScripts.burst, keys: keys, arguments: arguments))
    }

    func leaveBurst(_ key: String, member: String) async throws -> String? {
        try await client.evaluate(DuplicateScripts.leaveBurst, keys: [burstKey(key)], arguments: [member]).text
    }

    // MARK: Followers

    func follow(_ id: String, _ follower: Follower, for time: Duration) async throws -> Following {
        let reply = try await client.evaluate(
            DuplicateScripts.addFollower,
            keys: [followersKey(id), endMarkKey(id), endMarkKey(follower.id)],
            arguments: [follower.text, Self.followersLifetime.milliseconds, id, time.milliseconds]
        )
        return Following(reply: reply)
    }

    func close(_ id: String, succeeded: Bool, for time: Duration) async throws {
        let arguments: [any RedisArgument] = [succeeded ? 1 : 0, time.milliseconds]
        _ = try await client.evaluate(DuplicateScripts.setEndMark, keys: [endMarkKey(id)], arguments: arguments)
    }

    func followers(of id: String) async throws -> [String] {
        let reply = try await client.send(RedisCommand("LRANGE", key: followersKey(id), 0, Self.followersPerPage - 1))
        return reply.texts
    }

    func answered(_ followers: [String], of id: String) async throws -> Bool {
        let key = followersKey(id)
        let reply = try await client.evaluate(DuplicateScripts.removeFollowers, keys: [key], arguments: followers)
        let remainingCount = reply.integer ?? 0
        return remainingCount > 0
    }

    // MARK: Originals

    func watchOriginal(_ original: FollowedTask, in queue: String, after delay: Duration, isSilent: Bool) async throws {
        _ = try await client.evaluate(
            DuplicateScripts.watchOriginal,
            keys: originalKeys(queue) + [followersKey(original.id)],
            arguments: [original.member, delay.milliseconds, isSilent ? 1 : 0]
        )
    }

    func dueOriginals(in queue: String) async throws -> [(original: FollowedTask, isOverdue: Bool)]? {
        guard try await exists(originalsKey(queue)) else { return nil }
        let reply = try await client.evaluate(DuplicateScripts.dueOriginals, keys: originalKeys(queue))
        // Each member follows a digit that says whether it is overdue.
        return reply.texts.map { text in (FollowedTask(member: text.dropFirst()), text.first == "1") }
    }

    func unwatchOriginal(_ original: FollowedTask, in queue: String) async throws -> Bool {
        let reply = try await client.evaluate(
            DuplicateScripts.unwatchOriginal,
            keys: originalKeys(queue) + [followersKey(original.id)],
            arguments: [original.member]
        )
        return reply.integer == 1
    }

    /// Saves an idle worker a script, because some hosts bill each command in it.
    private func exists(_ key: String) async throws -> Bool {
        try await client.send(RedisCommand("EXISTS", key: key)).integer != 0
    }
}

// MARK: - Replies

extension RedisValue {
    fileprivate var texts: [String] { (array ?? []).compactMap(\.text) }
}

extension Duration {
    fileprivate init(millisecondsText text: String) { self = .milliseconds(Double(text) ?? 0) }
}

extension Claim {
    /// Reads the fields that `claim.lua` returns. Nil if there is no claim.
    fileprivate init?(reply: RedisValue) {
        let fields = reply.texts
        guard fields.count == 8, let state = State(rawValue: fields[2]) else { return nil }
        self.init(id: fields[0], token: fields[1], state: state)
        queue = fields[3]
        delay = Duration(millisecondsText: fields[4])
        ignoresResult = fields[5] == "1"
        age = Duration(millisecondsText: fields[6])
        idle = Duration(millisecondsText: fields[7])
    }
}

extension ClaimSwap {
    fileprivate init(reply: RedisValue) { self = reply.integer == 1 ? .swapped : .found(Claim(reply: reply)) }
}

extension BurstTurn {
    fileprivate init(reply: RedisValue) {
        let words = reply.texts
        switch (words.first, words.count) {
        case ("wait", 3): self = .wait(Duration(millisecondsText: words[1]), round: Int(words[2]) ?? 1)
        case ("after", 2): self = .after(words[1])
        default: self = .run
        }
    }
}

extension Following {
    /// The reply is the original's end mark, if it has one: `>` and another task's ID, or its success and its age.
    fileprivate init(reply: RedisValue) {
        let words = reply.texts
        switch (words.first, words.count) {
        case (">", 2): self = .forwarded(to: words[1])
        case (let mark, 2):
            self = .ended(FollowedEnd(succeeded: mark == "1", age: Duration(millisecondsText: words[1])))
        default: self = .added
        }
    }
}

extension FollowedTask {
    /// The task in the sorted sets of originals: its name and its ID, separated by a tab.
    fileprivate var member: String { "\(task)\t\(id)" }

    fileprivate init(member: Substring) {
        let task = member.prefix { $0 != "\t" }
        self.init(task: String(task), id: String(member.dropFirst(task.count + 1)))
    }
}
