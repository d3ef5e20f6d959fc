import CeleryProtocol
import ChardCrypto
import ChardRedis
import OrderedCollections

extension Celery {
    /// Does what a plan says; returns when Redis has the chords' sizes and the broker has confirmed the messages.
    ///
    /// - Parameter mayRepeat: Whether the same may have been done before, so that a worker that gets a message looks
    ///   whether its task has run.
    /// - Parameter builtinsQueue: Where Celery's own tasks (`celery.accumulate`, …) go that no route names: a worker
    ///   sends them to the queue that it consumes, since nobody may consume the default one.
    /// - Parameter parentPriority: That of messages without one of their own.
    /// - Parameter headers: Added to each message.
    /// - Parameter owner: That of the task that causes the messages.
    /// - Parameter tokens: Nil for random ones, or for none if they may be repeats.
    /// - Throws: `UnsendableSignature` before anything was sent, or what Redis or the broker said.
    package func carryOut(
        _ plan: CanvasPlan,
        mayRepeat: Bool = false,
        builtinsQueue: String? = nil,
        parentPriority: UInt8? = nil,
        headers: CeleryMap = [:],
        owner: InheritedOwner? = nil,
        tokens: SendTokens? = nil
    ) async throws {
        let signatures = await directTasks.handOver(plan.messages)
        let (groups, chords) = plan.records
        let results = groups.isEmpty && chords.isEmpty ? nil : resultStore
        if signatures.isEmpty, results == nil { return }
        if configuration.resultBackend.isRPC, plan.hasChord { throw ExceptionRecord.chordsNotSupportedByRPC }
        let now = Timestamp(microsecondsSince1970: now)
        let chain = middleware.chain
        try await SendSpans.during { spans in
            var (outgoing, tokens) = ([OutgoingTask](), tokens)
            let cause: BrokerMessage.Cause = builtinsQueue == nil ? .sender : .task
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
                    ) { draft, queue in
                        for (name, value) in headers { draft.headers[name] = value }
                        owner?.add(to: &draft.headers)
                        if let chain { outgoing.append(try chain.prepare(&draft, queue: queue)) }
                        if let header = tokens?.header {
                            let token = tokens?.next(id: draft.id, task: draft.task, retries: draft.retries)
                            draft.headers[header] = token?.request
                        }
                    }
                } catch  where !(error is SigningError) {
                    throw UnsendableSignature(error)
                }
            }
            @Sendable func publishAll() async throws {
                let built: [AppMessages?]
                do {
                    built = try await messagesOfApp(for: messages.map(\.appCall))
                } catch let refusal as AppRefusal {
                    throw UnsendableSignature(refusal)
                }
                let all = zip(messages, built).flatMap { $0.messages($1, cause: cause) }
                try await results?.prepare(groups: groups, chords: chords, isForTask: cause == .task)
                try await publishing(built) {
                    try await publish(all.filter { $0.delay == .zero }.map(\.message))
                    for (message, delay) in all where delay > .zero { try await publish(message, delay: delay) }
                }
            }
            guard let chain else { return try await publishAll() }
            try await chain.send(outgoing, publishAll)
        }
    }
}

extension CanvasPlan {
    /// What the result store must know before the messages are published.
    fileprivate var records: (groups: [ResultTuple], chords: [(group: String, size: Int)]) {
        var (groups, chords) = ([ResultTuple](), [(group: String, size: Int)]())
        for step in steps {
            switch step {
            case .publish: break
            case .saveGroup(let group): groups.append(group)
            case .chordSize(let group, let size): chords.append((group, size))
            }
        }
        return (groups, chords)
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

extension CanvasPlan {
    /// Whether parts are to be counted.
    package var hasChord: Bool {
        steps.contains { step in
            if case .chordSize = step { true } else { false }
        }
    }
}
