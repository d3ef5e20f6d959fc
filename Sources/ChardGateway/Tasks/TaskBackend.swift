import CeleryWorker
import ChardAMQP
import ChardCrypto
import ChardIO
import ChardRedis
import Synchronization

/// The broker and the result backend of one environment, and whether they work.
final class TaskBackend: Sendable {
    private struct Status {
        var broker: AMQPError?
        var redis: RedisError?
        var lastConfirm = MonotonicTime(nanoseconds: 0)
        var isChecked = false
    }

    let name: String
    let celery: Celery
    let registered: RegisteredNames?
    private let results: RedisResults
    private let subscriber: RedisSubscriber
    /// A call blocks its connection's thread while the broker is blocked, so probes have a connection of their own.
    private let prober: AMQPPublisher
    private let isCluster: Bool
    private let isOwn: Bool
    private let timeout: Duration
    private let status = Mutex(Status())

    init(_ environment: GatewayEnvironment, isOwn: Bool, site: GatewaySite) throws(GatewayError) {
        guard let results = environment.celery.results else {
            throw GatewayError(
                "cannot start the gateway: the environment \(environment.name) has no Redis result backend"
            )
        }
        (name, celery, self.results, self.isOwn) = (environment.name, environment.celery, results, isOwn)
        timeout = site.settings.timeout
        subscriber = RedisSubscriber(url: results.client.url)
        isCluster = results.client.url.isCluster
        let configuration = environment.celery.configuration
        var quiet = site.logger
        quiet.logLevel = .critical
        prober = AMQPPublisher(
            urls: configuration.broker.urls,
            options: configuration.amqpOptions(name: "chard gateway health"),
            logger: quiet
        )
        registered = site.settings.checksTaskNames ? RegisteredNames(environment.celery, timeout: timeout) : nil
    }

    var resultLifetime: Duration? { results.commands.expiry.map { .seconds($0) } }

    func close() {
        subscriber.close()
        prober.stop()
    }

    // MARK: Sending

    /// Why the broker takes no messages. While it is set, requests fail at once instead of piling up.
    var outage: AMQPError? { status.withLock { $0.broker } }

    func publish(_ tasks: [EncodedTask]) async throws(AMQPError) {
        do throws(AMQPError) {
            try await celery.publish(tasks.map(\.message), timeout: timeout)
            status.withLock { $0.lastConfirm = .now }
        } catch {
            if error.endsConnection || error.code == .blocked { status.withLock { $0.broker = error } }
            throw error
        }
        guard celery.configuration.broker.sendSentEvent else { return }
        try? await withDeadline(timeout, "sending events", clock: celery.clock) { await self.celery.announce(tasks) }
    }

    /// Makes Chard's workers discard the messages that this environment may have for a task.
    ///
    /// - Returns: False if a worker has already claimed one.
    func withdraw(_ id: String, upTo attempt: SendAttempt) async throws -> Bool {
        try await withDeadline(timeout, "withdrawing a task", clock: celery.clock) {
            try await attempt.withdraw(id, in: self.results)
        }
    }

    /// - Parameter lifetime: Set for a task that may be delayed for longer than workers remember revoked IDs.
    func revoke(_ id: String, attemptsFor lifetime: Duration?) async throws {
        if let outage { throw outage }
        try await withDeadline(timeout, "revoking a task", clock: celery.clock) {
            try await self.revokeEverywhere(id, attemptsFor: lifetime)
        }
    }

    private func revokeEverywhere(_ id: String, attemptsFor lifetime: Duration?) async throws {
        if let lifetime { try await SendAttempt.cancelAll(of: id, for: lifetime, in: results) }
        let worker = celery.configuration.worker
        let store = RevocationStore(results, limit: worker.revokesMax, lifetime: worker.revokeExpires.secondsValue)
        try await store.save(ids: [id], now: celery.clock.seconds)
        try await celery.control.revoke(id, terminate: true)
        try await store.markRevoked([id])
    }

    // MARK: States

    func states(of ids: [String]) async throws -> [ResultMeta?] {
        let commands = ids.map { RedisCommand("GET", key: results.commands.key(of: $0)) }
        let replies = try await results.client.pipeline(commands, timeout: timeout)
        if let error = replies.lazy.compactMap(\.firstError).first { throw RedisError.server(error) }
        return try zip(ids, replies).map { id, reply in try reply.bytes.map { try Self.state($0, of: id) } }
    }

    /// Passes on the current state and later ones, up to a final one. A slow caller skips to the latest.
    ///
    /// - Parameter everyState: False if only the final state matters.
    func follow(_ record: TaskRecord, everyState: Bool, _ receive: (TaskView) async throws -> Void) async throws {
        let key = results.commands.key(of: record.id)
        let subscription = try await subscriber.subscribe(key, buffering: everyState ? 4 : 1, timeout: timeout)
        defer { subscription.cancel() }
        // The nodes of a cluster silently drop what is published while they cannot reach each other.
        let doubt = isCluster ? Task { await subscription.suspectGaps(every: .seconds(5)) } : nil
        defer { doubt?.cancel() }
        var events = subscription.events.makeAsyncIterator()
        var view = try await read(record, at: key)
        try await receive(view)
        // The end replaces the last progress report in Redis, so that report may exist only as a message.
        var lastReport: TaskView?
        while !view.hasEnded {
            guard let event = await events.next() else { throw CancellationError() }
            let published: TaskView? =
                if case .message(let bytes) = event { try Self.view(of: record, bytes) } else { nil }
            if let published, published.hasEnded || !everyState {
                if let lastReport { try await receive(lastReport) }
                view = published
            } else {
                // A message may be older than the state that was read before it.
                let stored = try await read(record, at: key)
                lastReport = stored.hasEnded ? published : nil
                if lastReport != nil { continue }
                view = stored
            }
            try await receive(view)
        }
    }

    private func read(_ record: TaskRecord, at key: String) async throws -> TaskView {
        try Self.view(of: record, await results.client.send(RedisCommand("GET", key: key), timeout: timeout).bytes)
    }

    /// Not inlined, which keeps the large `ResultMeta` out of the frame of a waiting request.
    @inline(never)
    private static func view(of record: TaskRecord, _ bytes: [UInt8]?) throws -> TaskView {
        TaskView(record: record, meta: try bytes.map { try state($0, of: record.id) })
    }

    /// - Throws: For a missing key. A failure would be made final, although the result can be read later.
    private static func state(_ bytes: [UInt8], of id: String) throws(Problem) -> ResultMeta {
        do {
            return try VerbatimResult.meta(json: ResultMeta.text(stored: bytes))
        } catch DecryptionError.missingKey(let key) {
            throw Problem(
                .unavailable,
                "the gateway lacks the encryption key \(key) of a result",
                retryAfter: .seconds(5)
            )
        } catch {
            return meta(bytes, of: id)
        }
    }

    static func meta(_ bytes: [UInt8], of id: String) -> ResultMeta {
        do {
            return try VerbatimResult.meta(json: ResultMeta.text(stored: bytes))
        } catch {
            let reason = "the gateway cannot read the task's state: \(error); set result_serializer to json"
            let exception = ExceptionRecord(module: "chard", type: "UnreadableResult", message: [.string(reason)])
            return ResultMeta(taskID: id, status: .unreadable, result: exception.value)
        }
    }

    // MARK: Health

    var checks: [ProcessHealth.Check] {
        let status = status.withLock { $0 }
        func check(_ server: String, _ error: (any Error)?) -> ProcessHealth.Check {
            let reason = status.isChecked ? error.map { "\($0)" } : "not connected yet"
            let verdict = reason.map { isOwn ? ProcessHealth.Verdict.failing($0) : .impaired($0) } ?? .fine
            return ProcessHealth.Check(isOwn ? server : "\(server)_\(name)", verdict)
        }
        return [check("broker", status.broker), check("result_backend", status.redis)]
    }

    func watch() async {
        registered?.refresh()
        var reported = false
        while !Task.isCancelled {
            await probe()
            guard !Task.isCancelled else { return }
            let failure = status.withLock { $0.broker.map { "\($0)" } ?? $0.redis.map { "\($0)" } }
            let place = name.isEmpty ? "" : " for the environment \(name)"
            if let failure, !reported { celery.logger.error("gateway: cannot serve tasks\(place): \(failure)") }
            if failure == nil, reported { celery.logger.notice("gateway: serving tasks\(place) again") }
            reported = failure != nil
            celery.troubles.review()
            for _ in 0..<10 {
                try? await Task.sleep(for: .milliseconds(250))
                if reported || outage != nil { break }
            }
        }
    }

    private func probe() async {
        let before = status.withLock { $0 }
        do throws(AMQPError) {
            if before.broker != nil {
                // Only a publish shows whether the broker still blocks. This one reaches no queue.
                var probe = AMQPMessage(exchange: "", routingKey: "", properties: [0, 0], body: [])
                probe.mandatory = false
                try await celery.publisher.publish(probe, timeout: timeout)
                status.withLock { $0.broker = nil }
            } else if before.lastConfirm.advanced(by: .seconds(2)) < .now {
                try await prober.perform(timeout: timeout) { (_, _) throws(AMQPError) in }
            }
        } catch {
            // A refusal shows that the broker is reading again.
            status.withLock { $0.broker = error.isRefusal ? nil : error }
        }
        var failure: RedisError?
        do throws(RedisError) { _ = try await results.client.send(RedisCommand("PING"), timeout: timeout) } catch {
            failure = error
        }
        status.withLock { ($0.redis, $0.isChecked) = (failure, true) }
    }
}
