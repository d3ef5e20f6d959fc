import ChardRedis

/// One client's webhooks in Redis. Any replica can continue the work of another.
///
/// Each webhook is a hash. It is in the sorted set `waiting` until its subject ends, and then in `due` until it is
/// delivered or has failed. A score is the time of the next check or attempt.
struct WebhookQueue: Sendable {
    enum State: String, Sendable, CaseIterable {
        /// The subject has not ended yet.
        case waiting
        /// The subject has ended, and attempts remain.
        case delivering
        case delivered
        case failed
    }

    /// An attempt that this replica has leased.
    struct Attempt: Sendable {
        let subject: WebhookSubject
        let url: String
        let body: [UInt8]
        /// The number of the attempt, starting at 1.
        let number: Int
    }

    /// The state of a delivery, as its client can read it.
    struct Status: Sendable {
        let url: String
        let state: State
        let attempts: Int
        /// Why the last attempt failed.
        let error: String?
    }

    let redis: RedisClient
    /// The start of the client's keys.
    let prefix: String
    /// How long the outcome stays readable.
    let retention: Duration

    /// Stores webhooks until their subjects end. Repeating the call never causes a second delivery.
    func register(_ hooks: [(subject: WebhookSubject, url: String)]) async throws {
        _ = try await run(GatewayScripts.registerWebhooks, arguments: hooks.flatMap { [$0.subject.member, $0.url] })
    }

    /// Returns the subjects whose state should be read now, and schedules their next check.
    func claimChecks(limit: Int) async throws -> [WebhookSubject] {
        Self.subjects(try await run(GatewayScripts.claimWebhookChecks, arguments: [limit]))
    }

    /// Makes the first attempt due. The body is stored, so that every attempt sends the same one even after the result
    /// has expired.
    func enqueue(_ subject: WebhookSubject, body: [UInt8]) async throws {
        _ = try await run(GatewayScripts.enqueueWebhook, arguments: [subject.member, body])
    }

    /// Removes the waiting webhooks of subjects that do not exist.
    ///
    /// - Parameter age: Younger webhooks are kept, because their request may still be running.
    /// - Returns: The subjects of the removed webhooks.
    func drop(_ subjects: [WebhookSubject], olderThan age: Duration) async throws -> [WebhookSubject] {
        Self.subjects(
            try await run(GatewayScripts.dropWebhooks, arguments: [Self.milliseconds(age)] + subjects.map { $0.member })
        )
    }

    /// Leases the attempts that are due. Any replica repeats an attempt whose lease ends without `settle`.
    func claim(limit: Int, lease: Duration) async throws -> [Attempt] {
        let rows =
            try await run(GatewayScripts.claimWebhookAttempts, arguments: [limit, Self.milliseconds(lease)]).array ?? []
        return rows.compactMap(\.array).compactMap(Self.attempt)
    }

    /// Decodes one row of the reply to `claim`.
    private static func attempt(from row: [RedisValue]) -> Attempt? {
        guard row.count == 4, let subject = row[0].text.flatMap(WebhookSubject.init(member:)) else { return nil }
        guard let url = row[1].text, let body = row[2].bytes, let number = row[3].integer else { return nil }
        return Attempt(subject: subject, url: url, body: body, number: number)
    }

    /// Records the outcome of an attempt.
    ///
    /// - Parameter delay: The time until the next attempt, if `state` is `delivering`.
    func settle(_ attempt: Attempt, as state: State, error: String = "", delay: Duration = .zero) async throws {
        let time = Self.milliseconds(state == .delivering ? delay : retention)
        _ = try await run(
            GatewayScripts.settleWebhook,
            arguments: [attempt.subject.member, attempt.number, state.rawValue, error, time]
        )
    }

    func status(of subject: WebhookSubject) async throws -> Status? {
        let command = RedisCommand("HMGET", key: hashPrefix + subject.member, "url", "state", "attempts", "error")
        let fields = try await redis.send(command).array?.map(\.text) ?? []
        guard fields.count == 4, let url = fields[0], let state = fields[1].flatMap(State.init(rawValue:)) else {
            return nil
        }
        let error = fields[3].flatMap { $0.isEmpty ? nil : $0 }
        return Status(url: url, state: state, attempts: fields[2].flatMap { Int($0) } ?? 0, error: error)
    }

    private var hashPrefix: String { prefix + "webhook:" }

    /// Runs a script. All scripts get both sorted sets as keys, and the prefix of the hashes as their first argument.
    private func run(_ script: RedisScript, arguments: [any RedisArgument]) async throws -> RedisValue {
        let keys = [prefix + "webhooks:waiting", prefix + "webhooks:due"]
        return try await redis.evaluate(script, keys: keys, arguments: [hashPrefix] + arguments)
    }

    private static func subjects(_ reply: RedisValue) -> [WebhookSubject] {
        reply.array?.compactMap(\.text).compactMap(WebhookSubject.init(member:)) ?? []
    }

    private static func milliseconds(_ duration: Duration) -> Int { Int(duration / .milliseconds(1)) }
}
