import CeleryProtocol
import ChardAMQP
import ChardRedis

extension Celery {
    /// Does what a plan says; returns when Redis has the chords' sizes and the broker has confirmed the messages.
    ///
    /// - Parameter mayRepeat: Whether the same may have been done before, so that a worker that gets a message looks
    ///   whether its task has run.
    /// - Parameter builtinsQueue: Where Celery's own tasks (`celery.accumulate`, …) go that no route names: a worker
    ///   sends them to the queue that it consumes, since nobody may consume the default one.
    /// - Parameter parentPriority: That of messages without one of their own.
    /// - Throws: `UnsendableSignature` before anything was sent, or what Redis or the broker said.
    func carryOut(
        _ plan: CanvasPlan,
        mayRepeat: Bool = false,
        builtinsQueue: String? = nil,
        parentPriority: UInt8? = nil
    ) async throws {
        let signatures = await registry.direct.handOver(plan.messages)
        if signatures.isEmpty, redisCommands(plan).isEmpty { return }
        let settings = configuration.resultBackend
        if settings.isRPC, plan.hasChord { try RPCResults(self, settings).ensureChordsAllowed() }
        let now = Timestamp(microsecondsSince1970: now)
        try await SendSpans.during { spans in
            let messages = try signatures.map { signature in
                do {
                    return try SignatureMessage(
                        signature,
                        celery: self,
                        now: now,
                        mayRepeat: mayRepeat,
                        builtinsQueue: builtinsQueue,
                        parentPriority: parentPriority,
                        spans: spans
                    )
                } catch {
                    throw UnsendableSignature(error)
                }
            }
            let commands = redisCommands(plan)
            if let results, !commands.isEmpty {
                let replies = try await results.client.pipeline(commands)
                if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
            }
            try await publish(messages.filter { $0.delay == .zero }.map { AMQPMessage($0.publication) })
            for message in messages where message.delay > .zero {
                try await publish(message.publication, delay: message.delay)
            }
        }
    }

    private func redisCommands(_ plan: CanvasPlan) -> [RedisCommand] {
        guard let results else { return [] }
        return plan.steps.flatMap { step -> [RedisCommand] in
            switch step {
            case .publish: return []
            case .saveGroup(let group): return [results.saveCommand(group)]
            case .chordSize(let group, let size):
                return [
                    RedisCommand("DEL", key: results.chords.key(group, ".c")),
                    results.setCommand(results.chords.key(group, ".s"), Array(String(size).utf8)),
                ]
            }
        }
    }
}

extension RedisResults {
    /// `GroupResult.save` (`celery/backends/base.py` `save_group`).
    func saveCommand(_ group: ResultTuple) -> RedisCommand {
        setCommand(chords.key(group.id), JSONWriter.bytes(["result": group.celeryValue]))
    }

    /// Sets a key that lasts as long as results do.
    func setCommand(_ key: String, _ value: [UInt8]) -> RedisCommand {
        guard let expiry = commands.expiry else { return RedisCommand("SET", key: key, value) }
        return RedisCommand("SET", key: key, value, "EX", String(expiry))
    }
}
