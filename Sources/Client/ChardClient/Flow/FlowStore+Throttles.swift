import ChardRedis

/// A budget is a hash that expires when it is idle. Times are milliseconds.
///
/// Its fields are `paused` and `refused`, each with an end; `room`, with a cost and an end; and one for each period, which
/// lists charges as `TIME COST,`.
extension FlowStore {
    static let throttleScripts = [chargeScript, pauseScript, noteScript, stateScript]

    func charge(_ request: ThrottleRequest) async throws -> ThrottleReply {
        let refund = request.refund ?? ThrottleCharge(cost: 0, time: 0)
        let numbers =
            [request.cost ?? -1, refund.cost, refund.time, request.reservesRoom ? 1 : 0]
            + request.rates.flatMap { [$0.count, $0.period.milliseconds] }
        let reply = try await client.evaluate(Self.chargeScript, keys: [budget(request.scope)], arguments: numbers)
        guard let time = reply.integer else {
            throw RedisError.protocolError(endpoint: "\(client.url)", reason: "the reply of a throttle is no number")
        }
        return time < 0 ? .wait(.milliseconds(-time)) : .charged(ThrottleCharge(cost: request.cost ?? 0, time: time))
    }

    func pauseThrottle(_ scope: KeyedLine.Scope, for time: Duration?) async throws {
        _ = try await client.evaluate(Self.pauseScript, keys: [budget(scope)], arguments: [time?.milliseconds ?? -1])
    }

    func notePause(of scope: KeyedLine.Scope, by task: String, for time: Duration) async throws {
        let arguments = ["\(time.milliseconds)", "\(scope.name)\t\(scope.key)"]
        _ = try await client.evaluate(Self.noteScript, keys: [pauses(by: task)], arguments: arguments)
    }

    func pausedScopes(by task: String) async throws -> [KeyedLine.Scope] {
        let reply = try await client.evaluate(Self.noteScript, keys: [pauses(by: task)])
        return (reply.array ?? []).compactMap(\.text).compactMap { text in
            // A key has no tab.
            text.lastIndex(of: "\t").map {
                KeyedLine.Scope(name: String(text[..<$0]), key: String(text[$0...].dropFirst()))
            }
        }
    }

    func throttling(of scope: KeyedLine.Scope) async throws -> Duration? {
        try await client.evaluate(Self.stateScript, keys: [budget(scope)]).integer.map { .milliseconds($0) }
    }

    private func budget(_ scope: KeyedLine.Scope) -> String { "\(prefix)throttle:\(scope.name)\t\(scope.shared.key)" }

    /// A sorted set of scopes, by the ends of their pauses.
    private func pauses(by task: String) -> String { "\(prefix)throttled:\(task)" }

    private static let prelude =
        FlowScripts.clock + """
            local function set(field, form, ...) redis.call('HSET', KEYS[1], field, string.format(form, ...)) end
            local function keepFor(time)
              if redis.call('PTTL', KEYS[1]) < time then redis.call('PEXPIRE', KEYS[1], string.format('%d', time)) end
            end

            """

    /// Arguments: the cost or -1, the cost and the time of a refund, 1 to reserve room, and each rate's count and period.
    /// Returns the time of the charge, or the negated wait.
    private static let chargeScript = RedisScript(
        prelude + """
            local cost, refund, refundTime = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
            local paused, room = unpack(redis.call('HMGET', KEYS[1], 'paused', 'room'))
            local reserved, reservedUntil = string.match(room or '', '^(%d+) (%d+)$')
            reserved = reserved and tonumber(reservedUntil) > now and tonumber(reserved) or 0
            local needed = cost < reserved and cost + reserved or cost
            local wait, lifetime, logs = math.max(0, (tonumber(paused) or 0) - now), 0, {}
            for index = 5, #ARGV, 2 do
              local count, period = tonumber(ARGV[index]), ARGV[index + 1]
              local step = math.floor(period / \(ThrottleRequest.steps))
              local life = period + math.min(step, \(ThrottleRequest.longestMargin.milliseconds))
              local log, used = {step = step}, 0
              for time, amount in string.gmatch(redis.call('HGET', KEYS[1], period) or '', '(%d+) (%d+),') do
                time, amount = tonumber(time), tonumber(amount)
                if math.floor(time / step) == math.floor(refundTime / step) then amount = amount - refund end
                if amount > 0 and time + life > now then log[#log + 1], used = {time, amount}, used + amount end
              end
              for _, entry in ipairs(log) do
                if used + math.min(needed, count) <= count then break end
                used, wait = used - entry[2], math.max(wait, entry[1] + life - now)
              end
              logs[period], lifetime = log, math.max(lifetime, life)
            end
            local isCharged = cost > 0 and wait == 0
            for period, log in pairs((isCharged or refund > 0) and logs or {}) do
              local last, texts = log[#log], {}
              if isCharged and last and math.floor(last[1] / log.step) >= math.floor(now / log.step) then
                last[1], last[2] = math.max(last[1], now), last[2] + cost
              elseif isCharged then
                log[#log + 1] = {now, cost}
              end
              for index, entry in ipairs(log) do texts[index] = string.format('%d %d,', entry[1], entry[2]) end
              redis.call('HSET', KEYS[1], period, table.concat(texts))
            end
            if cost < 0 or wait == 0 then
              if room and cost >= reserved then redis.call('HDEL', KEYS[1], 'room') end
              if isCharged or refund > 0 then keepFor(lifetime) end
              return now
            end
            local patience = wait + \(ThrottleRequest.patience.milliseconds)
            set('refused', '%d', now + patience)
            if ARGV[4] == '1' and cost >= reserved then set('room', '%d %d', cost, now + patience) end
            keepFor(patience)
            return -wait
            """
    )

    /// Arguments: the length of the pause, or -1 to end it.
    private static let pauseScript = RedisScript(
        prelude + """
            if ARGV[1] == '-1' then return redis.call('HDEL', KEYS[1], 'paused', 'refused') end
            set('paused', '%d', math.max(now + ARGV[1], tonumber(redis.call('HGET', KEYS[1], 'paused')) or 0))
            keepFor(ARGV[1] + 1)
            return 1
            """
    )

    /// Arguments: the length of a pause and its scope. Without them, it returns the scopes.
    private static let noteScript = RedisScript(
        prelude + """
            redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', string.format('%d', now))
            if not ARGV[1] then return redis.call('ZRANGE', KEYS[1], 0, -1) end
            local last = math.max(now + ARGV[1], tonumber(redis.call('ZSCORE', KEYS[1], ARGV[2])) or 0)
            redis.call('ZADD', KEYS[1], string.format('%d', last), ARGV[2])
            keepFor(ARGV[1] + 1)
            return 1
            """
    )

    private static let stateScript = RedisScript(
        FlowScripts.clock + """
            local paused, refused = unpack(redis.call('HMGET', KEYS[1], 'paused', 'refused'))
            paused = math.max(0, (tonumber(paused) or 0) - now)
            return (paused > 0 or (tonumber(refused) or 0) > now) and paused
            """
    )
}
