import CChardHiredis
import ChardIO

extension RedisConnection {
    /// Reads what has come, up to 1 MiB, and hands over the batches that are complete.
    func receive(now: MonotonicTime) {
        guard case .ready(let socket, _) = phase else { return }
        var budget = Self.budgetPerTurn
        let endings = endings
        do throws(RedisSocket.Failure) {
            while budget > 0, endings == self.endings {
                let count = try socket.receive { reply in
                    take(reply)
                    // A handler may have dropped this connection.
                    return endings == self.endings
                }
                if count > 0 { lastProgress = now }
                // Less than a full read means that the socket is empty; poll tells when there is more.
                guard count == RedisSocket.readSize else { return }
                budget -= count
            }
        } catch {
            guard endings == self.endings else { return }
            fail(
                error.isProtocolError
                    ? .protocolError(endpoint: endpoint, reason: error.reason)
                    : .lost(endpoint: endpoint, reason: error.reason),
                now: now
            )
        }
    }

    private func take(_ reply: UnsafePointer<redisReply>) {
        if messageHandler != nil, takeMessage(reply) { return }
        guard let batch = batches.first else { return takeUnasked(RedisValue(reply)) }
        current.add(reply, of: batch)
        batches.countReply()
        guard current.count == batch.replies else { return }
        let answer = current.reply(to: batch)
        current = RedisReplyCollector()
        batches.removeFirst()
        switch batch.purpose {
        case .owner:
            if let error = answer.errors.first?.error {
                if error.code == RedisServerError.noScript { reloadScripts() }
                if error.code == "READONLY", case .master = location { return leaveReplica(answer, batch) }
            } else {
                // It serves us: when this connection breaks, the next one need not wait.
                backoff.reset()
            }
            if batch.isHeld { held.append(answer) } else { handler(answer) }
        case .replication: releaseHeld(answer)
        case .role: noteReplicas(in: answer)
        case .ping: break
        case .scripts: isReloadingScripts = false
        }
    }

    /// The server is the master no longer; whoever is now has to be found. A batch of nothing but refusals has done
    /// nothing.
    private func leaveReplica(_ answer: RedisBatchReply, _ batch: RedisBatchQueue.Batch) {
        let isWritten = answer.errorCount < batch.replies
        handler(RedisBatchReply(token: batch.token, outcome: .lost(written: isWritten)))
        drop(reason: "the server has become a replica")
    }

    /// Somebody flushed the server's scripts: they are loaded again before whatever the owner sends next.
    private func reloadScripts() {
        guard !options.scripts.isEmpty, !isReloadingScripts else { return }
        isReloadingScripts = true
        let bytes = options.scripts.flatMap(\.loadCommand.bytes)
        append(bytes, replies: options.scripts.count, purpose: .scripts)
    }

    /// A server speaks unasked only to say why it ends the connection.
    private func takeUnasked(_ value: RedisValue) {
        let error: RedisError =
            switch value {
            case .error(let line): .lost(endpoint: endpoint, reason: line)
            default: .protocolError(endpoint: endpoint, reason: "received an unexpected reply")
            }
        fail(error, now: .now)
    }

    private func takeMessage(_ reply: UnsafePointer<redisReply>) -> Bool {
        guard reply.pointee.type == REDIS_REPLY_ARRAY, reply.pointee.elements >= 3 else { return false }
        guard case .array(let parts) = RedisValue(reply), case .string(let kind) = parts[0] else { return false }
        switch (String(decoding: kind, as: UTF8.self), parts.count) {
        case ("message", 3), ("smessage", 3):
            let channel = parts[1].bytes ?? []
            messageHandler?(RedisTopic(name: channel, isPattern: false), channel, parts[2].bytes ?? [])
        case ("pmessage", 4):
            let pattern = RedisTopic(name: parts[1].bytes ?? [], isPattern: true)
            messageHandler?(pattern, parts[2].bytes ?? [], parts[3].bytes ?? [])
        default:
            return false
        }
        return true
    }
}
