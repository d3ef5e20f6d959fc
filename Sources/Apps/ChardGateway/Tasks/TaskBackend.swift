import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import ChardStores
import Synchronization

/// The broker and the result backend of one environment, and whether they work.
final class TaskBackend: Sendable {
    private struct Status {
        var broker: BrokerError?
        var redis: RedisError?
        var lastConfirm = MonotonicTime(nanoseconds: 0)
        var app: String?
        var isChecked = false
    }

    let name: String
    let celery: Celery
    let registered: RegisteredNames?
    let results: RedisResults
    /// Nil without `-A`.
    let app: AppProcess?
    let sender: AppSender?
    let states: TaskStates
    /// Nil with `-A`, because the app's settings are known then.
    let survey: WorkerSurvey?
    /// A call blocks its connection's thread while the broker is blocked, so probes have a connection of their own.
    private let prober: any BrokerClient
    private let isOwn: Bool
    private let timeout: Duration
    private let status = Mutex(Status())

    init(_ environment: GatewayEnvironment, isOwn: Bool, context: GatewayContext) throws {
        guard let results = environment.celery.results else {
            throw GatewayError(
                "cannot start the gateway: the environment \(environment.name) has no Redis result backend"
            )
        }
        name = environment.name
        celery = environment.celery
        self.results = results
        self.isOwn = isOwn
        timeout = context.settings.timeout
        let urls = context.settings.routing.targets.first { $0.name == environment.name }?.overrides ?? [:]
        let other = isOwn ? nil : (environment.name, urls["broker.url"], urls["result_backend.url"])
        if let python = context.celery.configuration.python, let request = python.gatewayRequest(in: other) {
            let process = AppProcess(.new(request), for: context.celery, clock: context.clock, timeout: timeout)
            app = process
            sender = AppSender(python) { try await process.build($0, setting: "gateway.timeout") }
        } else {
            app = nil
            sender = nil
        }
        states = TaskStates(results, app: app, context: context)
        survey =
            app == nil && context.settings.checksTaskNames ? WorkerSurvey(environment.celery, context: context) : nil
        prober = environment.celery.broker.silentClient(name: "chard gateway health")
        registered = context.settings.checksTaskNames ? RegisteredNames(environment.celery, timeout: timeout) : nil
    }

    /// The shortest time for which a result is kept, as far as that is known.
    var resultLifetime: Duration? {
        let own: Duration? = results.commands.expiry.map { .seconds($0) }
        return [own, states.needsApp ? app?.description?.resultLifetime : nil, survey?.resultLifetime]
            .compactMap { $0 }.min()
    }

    /// Why the results of some tasks never arrive, with the fix.
    var warning: String? {
        guard app?.description?.results == .disabled else { return survey?.finding }
        return "the Celery app has no result backend, so its tasks stay PENDING; set its result_backend"
    }

    /// Whether this task will stay PENDING.
    func hidesResult(of task: String) -> Bool {
        guard let app = app?.description else { return survey?.hides(task) == true }
        return app.results == .disabled && app.tasks.contains(task) && !app.ownBackends.contains(task)
    }

    func start() async throws {
        try await app?.start()
        if let warning { celery.logger.warning("gateway: \(warning)") }
    }

    func close() {
        app?.close()
        states.close()
        prober.stop()
    }

    // MARK: Sending

    /// Why the broker takes no messages. While it is set, requests fail at once instead of piling up.
    var outage: BrokerError? { status.withLock { $0.broker } }

    func publish(_ tasks: [TaskMessages]) async throws(BrokerError) {
        do throws(BrokerError) {
            try await sender?.declare(tasks.flatMap(\.topologies), with: celery)
            try await celery.publish(tasks.flatMap(\.messages), timeout: timeout)
            status.withLock { $0.lastConfirm = .now }
        } catch {
            sender?.forgetDeclarations()
            if error.endsConnection || error.kind == .blocked { status.withLock { $0.broker = error } }
            throw error
        }
        let events = tasks.flatMap(\.events)
        guard celery.configuration.broker.sendSentEvent || !events.isEmpty else { return }
        try? await withDeadline(timeout, "sending events", clock: celery.clock) {
            await self.celery.announce(tasks.compactMap(\.encoded))
            if !events.isEmpty { try await self.celery.publish(events, timeout: self.timeout) }
        }
    }

    /// Makes Chard's workers discard the messages that this environment may have for a task.
    ///
    /// - Returns: False if a worker has already claimed one.
    func withdraw(_ id: String, upTo attempt: SendAttempt) async throws -> Bool {
        try await withDeadline(timeout, "withdrawing a task", clock: celery.clock) {
            try await attempt.withdraw(id, in: self.results)
        }
    }

    // MARK: Health

    var checks: [ProcessHealth.Check] {
        let status = status.withLock { $0 }
        func check(_ server: String, _ error: String?) -> ProcessHealth.Check {
            let reason = status.isChecked ? error : "not connected yet"
            let verdict = reason.map { isOwn ? ProcessHealth.Verdict.failing($0) : .impaired($0) } ?? .fine
            return ProcessHealth.Check(isOwn ? server : "\(server)_\(name)", verdict)
        }
        return [check("broker", status.broker?.description), check("result_backend", status.redis?.description)]
            + (app == nil ? [] : [check("app", status.app)])
    }

    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.watch() }
            guard let app else { return }
            group.addTask { await app.supervise() }
            if app.description?.results == .replies {
                group.addTask { await AppReplies(app, into: self.results).run(for: self.celery) }
            }
        }
    }

    private func watch() async {
        registered?.refresh()
        survey?.refresh()
        var reported = false
        while !Task.isCancelled {
            await probe()
            guard !Task.isCancelled else { return }
            let failure = status.withLock { $0.broker.map { "\($0)" } ?? $0.redis.map { "\($0)" } ?? $0.app }
            let place = name.isEmpty ? "" : " for the environment \(name)"
            if let failure, !reported { celery.logger.error("gateway: cannot serve tasks\(place): \(failure)") }
            if failure == nil, reported { celery.logger.notice("gateway: serving tasks\(place) again") }
            reported = failure != nil
            celery.troubles.review()
            if survey?.finding != nil { survey?.refresh() }
            for _ in 0..<10 {
                try? await Task.sleep(for: .milliseconds(250))
                if reported || outage != nil { break }
            }
        }
    }

    private func probe() async {
        let before = status.withLock { $0 }
        let storesProbe = !celery.broker.capabilities.contains(.declaredQueues)
        do throws(BrokerError) {
            if before.broker != nil {
                // Only a publish shows whether the broker still blocks. This one reaches no queue.
                // Redis stores it in a list all the same, which is deleted.
                let list = storesProbe ? "chard.gateway.probe" : ""
                var probe = BrokerMessage(exchange: "", routingKey: list, properties: [0, 0], body: [])
                probe.mandatory = false
                try await celery.publisher.publish([probe], timeout: timeout)
                if storesProbe {
                    try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
                        try queues.delete(list)
                    }
                }
                status.withLock { $0.broker = nil }
            } else if before.lastConfirm.advanced(by: .seconds(2)) < .now {
                let hasHeartbeats = celery.broker.capabilities.contains(.heartbeats)
                try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
                    if !hasHeartbeats { try queues.ping() }
                }
            }
        } catch {
            // A rejection shows that the broker is reading again.
            status.withLock { $0.broker = error.isRefusal ? nil : error }
        }
        var failure: RedisError?
        do throws(RedisError) { _ = try await results.client.send(RedisCommand("PING"), timeout: timeout) } catch {
            failure = error
        }
        let appProblem = await probeApp()
        status.withLock { ($0.redis, $0.app, $0.isChecked) = (failure, appProblem, true) }
    }

    private func probeApp() async -> String? {
        guard let app else { return nil }
        do {
            let tasks: CeleryValue = states.reader(of: "") == nil ? [] : [["", "chard-health-check"]]
            _ = try await app.ask("states", ["tasks": tasks], timeout: max(timeout, .seconds(5)))
            return nil
        } catch {
            return "the Celery app or its result backend is unavailable: \(error)"
        }
    }
}
