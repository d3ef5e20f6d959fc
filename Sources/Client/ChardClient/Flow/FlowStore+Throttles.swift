import ChardRedis

/// The budgets and pauses of throttles in Redis.
extension FlowStore {
    func charge(_ request: ThrottleRequest) async throws -> ThrottleReply {
        let refund = request.refund ?? ThrottleCharge(cost: 0, time: 0)
        let refundOnly = -1
        var arguments = [request.cost ?? refundOnly, refund.cost, refund.time, request.reservesRoom ? 1 : 0]
        arguments += request.rates.flatMap { [$0.count, $0.period.milliseconds] }

        let key = budgetKey(request.scope)
        let reply = try await client.evaluate(ThrottleScripts.charge, keys: [key], arguments: arguments)
        guard let time = reply.integer else {
            throw RedisError.protocolError(endpoint: "\(client.url)", reason: "the reply of a throttle is no number")
        }

        // The reply is the time of the charge, or the negated milliseconds until the budget has room.
        guard time >= 0 else { return .wait(.milliseconds(-time)) }
        return .charged(ThrottleCharge(cost: request.cost ?? 0, time: time))
    }

    func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws {
        if let time {
            _ = try await client.evaluate(
                ThrottleScripts.pause,
                keys: [budgetKey(scope)],
                arguments: [time.milliseconds]
            )
        } else {
            _ = try await client.evaluate(ThrottleScripts.resume, keys: [budgetKey(scope)])
        }
    }

    func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws {
        let arguments = ["\(time.milliseconds)", "\(scope.name)\t\(scope.key)"]
        _ = try await client.evaluate(ThrottleScripts.recordPause, keys: [pausesKey(by: task)], arguments: arguments)
    }

    func pausedScopes(by task: String) async throws -> [KeyedLine.Scope] {
        let reply = try await client.evaluate(ThrottleScripts.listPauses, keys: [pausesKey(by: task)])
        return (reply.array ?? []).compactMap(\.text).compactMap { text in
            // A key has no tab.
            guard let tab = text.lastIndex(of: "\t") else { return nil }
            return KeyedLine.Scope(name: String(text[..<tab]), key: String(text[tab...].dropFirst()))
        }
    }

    func throttling(of scope: KeyedLine.Scope) async throws -> Duration? {
        try await client.evaluate(ThrottleScripts.state, keys: [budgetKey(scope)]).integer.map { .milliseconds($0) }
    }

    private func budgetKey(_ scope: KeyedLine.Scope) -> String {
        "\(prefix)throttle:\(scope.name)\t\(scope.shared.key)"
    }

    /// A sorted set of scopes, by the ends of their pauses.
    private func pausesKey(by task: String) -> String { "\(prefix)throttled:\(task)" }
}
