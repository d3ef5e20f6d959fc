import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import ChardStores
import Synchronization

/// The broker and the result backend of one environment. It publishes tasks there, and probes the servers for the
/// health checks.
final class TaskBackend: Sendable {
    /// The latest failure of each server, which is nil while that server works.
    private struct Status {
        var broker: BrokerError?
        var redis: RedisError?
        var app: String?
        /// When the broker last confirmed a publish.
        var lastConfirm = MonotonicTime(nanoseconds: 0)
        /// Whether the first probe has finished.
        var isChecked = false

        var firstFailure: String? {
            if let broker { return "\(broker)" }
            if let redis { return "\(redis)" }
            return app
        }
    }

    let name: String
    let celery: Celery
    /// The workers' task names. Nil if `gateway.check_task_names` is off.
    let registered: RegisteredNames?
    let results: RedisResults
    /// The Python process that runs the Celery app. Nil without `-A`.
    let app: AppProcess?
    /// Builds messages with the app's code. Nil without `-A`.
    let sender: AppSender?
    let states: TaskStates
    /// The workers' result settings. Nil with `-A`, because the app's settings are known then, and if
    /// `gateway.check_task_names` is off.
    let survey: WorkerSurvey?
    /// A call blocks its connection's thread while the broker is blocked, so probes have a connection of their own.
    private let prober: any BrokerClient
    /// Whether this is the gateway's own environment. An outage of another one only impairs the replica.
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
        let otherEnvironment = isOwn ? nil : (environment.name, urls["broker.url"], urls["result_backend.url"])
        if let python = context.celery.configuration.python, let request = python.gatewayRequest(in: otherEnvironment) {
            let process = AppProcess(.new(request), for: context.celery, clock: context.clock, timeout: timeout)
            app = process
            sender = AppSender(python) { try await process.build($0, setting: "gateway.timeout") }
        } else {
            app = nil
            sender = nil
        }

        let asksWorkers = context.settings.checksTaskNames
        states = TaskStates(results, app: app, context: context)
        survey = asksWorkers && app == nil ? WorkerSurvey(environment.celery, context: context) : nil
        prober = environment.celery.broker.silentClient(name: "chard gateway health")
        registered = asksWorkers ? RegisteredNames(environment.celery, timeout: timeout) : nil
    }

    /// The shortest time for which a result is kept, as far as that is known.
    var resultLifetime: Duration? {
        let inRedis: Duration? = results.commands.expiry.map { .seconds($0) }
        let inApp = states.needsApp ? app?.description?.resultLifetime : nil
        return [inRedis, inApp, survey?.resultLifetime].compactMap { $0 }.min()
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

    /// Starts the app's process, if there is one.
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

    /// Returns when the broker has confirmed the tasks. A failure to send their events is ignored.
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
        var checks = [
            check("broker", failure: status.broker?.description, in: status),
            check("result_backend", failure: status.redis?.description, in: status),
        ]
        if app != nil { checks.append(check("app", failure: status.app, in: status)) }
        return checks
    }

    private func check(_ server: String, failure: String?, in status: Status) -> ProcessHealth.Check {
        let checkName = isOwn ? server : "\(server)_\(name)"
        guard let reason = status.isChecked ? failure : "not connected yet" else {
            return ProcessHealth.Check(checkName, .fine)
        }
        return ProcessHealth.Check(checkName, isOwn ? .failing(reason) : .impaired(reason))
    }

    /// Probes the servers and supervises the app's process until it is cancelled.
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

    /// Probes the servers repeatedly, and logs the start and the end of each outage.
    private func watch() async {
        registered?.refresh()
        survey?.refresh()

        let suffix = name.isEmpty ? "" : " for the environment \(name)"
        var isFailing = false
        while !Task.isCancelled {
            await probe()
            guard !Task.isCancelled else { return }

            let failure = status.withLock { $0.firstFailure }
            if let failure, !isFailing { celery.logger.error("gateway: cannot serve tasks\(suffix): \(failure)") }
            if failure == nil, isFailing { celery.logger.notice("gateway: serving tasks\(suffix) again") }
            isFailing = failure != nil

            celery.troubles.review()
            if survey?.finding != nil { survey?.refresh() }
            await waitForNextProbe(isFailing: isFailing)
        }
    }

    /// Waits 2.5 s, or 250 ms during an outage. An outage that a request notices ends the wait early.
    private func waitForNextProbe(isFailing: Bool) async {
        for _ in 0..<10 {
            try? await Task.sleep(for: .milliseconds(250))
            if isFailing || outage != nil { return }
        }
    }

    private func probe() async {
        await probeBroker()
        let redisFailure = await probeRedis()
        let appFailure = await probeApp()
        status.withLock { status in
            status.redis = redisFailure
            status.app = appFailure
            status.isChecked = true
        }
    }

    /// Updates the broker's status. A recent confirm makes a probe unnecessary.
    private func probeBroker() async {
        let previous = status.withLock { $0 }
        do throws(BrokerError) {
            if previous.broker != nil {
                try await publishProbe()
                status.withLock { $0.broker = nil }
            } else if previous.lastConfirm.advanced(by: .seconds(2)) < .now {
                let hasHeartbeats = celery.broker.capabilities.contains(.heartbeats)
                try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
                    if !hasHeartbeats { try queues.ping() }
                }
            }
        } catch {
            // A rejection shows that the broker is reading again.
            status.withLock { $0.broker = error.isRefusal ? nil : error }
        }
    }

    /// Publishes a message that reaches no queue, because only a publish shows whether the broker still blocks.
    private func publishProbe() async throws(BrokerError) {
        // A Redis broker stores the message in a list all the same, so that list is deleted afterwards.
        let storesProbe = !celery.broker.capabilities.contains(.declaredQueues)
        let list = storesProbe ? "chard.gateway.probe" : ""
        var probe = BrokerMessage(exchange: "", routingKey: list, properties: [0, 0], body: [])
        probe.mandatory = false
        try await celery.publisher.publish([probe], timeout: timeout)

        guard storesProbe else { return }
        try await prober.perform(timeout: timeout) { (queues) throws(BrokerError) in
            try queues.delete(list)
        }
    }

    private func probeRedis() async -> RedisError? {
        do throws(RedisError) {
            _ = try await results.client.send(RedisCommand("PING"), timeout: timeout)
            return nil
        } catch {
            return error
        }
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
