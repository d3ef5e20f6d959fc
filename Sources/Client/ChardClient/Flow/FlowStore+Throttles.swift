import ChardRedis

/// The budgets and pauses of throttles in Redis.
extension FlowStore {
    func charge(_ request: ThrottleRequest) async throws -> ThrottleReply {
        let refund = request.refund ?? ThrottleCharge(cost: 0, time: 0)
        let numbers =
            [request.cost ?? -1, refund.cost, refund.time, request.reservesRoom ? 1 : 0]
            + request.rates.flatMap { [$0.count, $0.period.milliseconds] }
        let reply = try await client.evaluate(ThrottleScripts.charge, keys: [budget(request.scope)], arguments: numbers)
        guard let time = reply.integer else {
            throw RedisError.protocolError(endpoint: "\(client.url)", reason: "the reply of a throttle is no number")
        }
        return time < 0 ? .wait(.milliseconds(-time)) : .charged(ThrottleCharge(cost: request.cost ?? 0, time: time))
    }

    func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws {
        if let time {
            _ = try await client.evaluate(ThrottleScripts.pause, keys: [budget(scope)], arguments: [time.milliseconds])
        } else {
            _ = try await client.evaluate(ThrottleScripts.resume, keys: [budget(scope)])
        }
    }

    func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws {
        let arguments = ["\(time.milliseconds)", "\(scope.name)\t\(scope.key)"]
        _ = try await client.evaluate(ThrottleScripts.recordPause, keys: [pauses(by: task)], arguments: arguments)
    }

    func pausedScopes(by task: String) async throws -> [KeyedLine.Scope] {
        let reply = try await client.evaluate(ThrottleScripts.listPauses, keys: [pauses(by: task)])
        return (reply.array ?? []).compactMap(\.text).compactMap { text in
            // A key has no tab.
            text.lastIndex(of: "\t").map {
                KeyedLine.Scope(name: String(text[..<$0]), key: String(text[$0...].dropFirst()))
            }
        }
    }

    func throttling(of scope: KeyedLine.Scope) async throws -> Duration? {
        try await client.evaluate(ThrottleScripts.state, keys: [budget(scope)]).integer.map { .milliseconds($0) }
    }

    private func budget(_ scope: KeyedLine.Scope) -> String { "\(prefix)throttle:\(scope.name)\t\(scope.shared.key)" }

    /// A sorted set of scopes, by the ends of their pauses.
    private func pauses(by task: String) -> String { "\(prefix)throttled:\(task)" }
}
