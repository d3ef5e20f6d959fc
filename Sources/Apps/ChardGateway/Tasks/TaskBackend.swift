import CeleryWorker
import ChardIO
import ChardPython
import ChardRedis
import ChardStores

/// The broker and the result backend of one environment. It publishes tasks there, and runs the background work
/// that watches the servers and the app.
final class TaskBackend: Sendable {
    /// The delay between two probes during an outage.
    private static let outageProbeInterval = Duration.milliseconds(250)
    /// Without an outage, the delay between two probes is this many times longer.
    private static let healthyIntervalFactor = 10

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
    let health: BackendHealth
    private let timeout: Duration

    init(_ environment: GatewayEnvironment, isOwn: Bool, context: GatewayContext) throws {
        guard let results = environment.celery.store else {
            throw GatewayError(
                "cannot start the gateway: the environment \(environment.name) has no Redis result backend"
            )
        }
        name = environment.name
        celery = environment.celery
        self.results = results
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
        health = BackendHealth(environment, isOwn: isOwn, results: results, app: app, states: states, timeout: timeout)
        registered = asksWorkers ? RegisteredNames(environment.celery, timeout: timeout) : nil
    }

    /// The shortest time for which a result is kept, as far as that is known.
    var resultLifetime: Duration? {
        let inRedis: Duration? = results.commands.expiry.map { .seconds($0) }
        let inApp = states.needsApp ? app?.description?.resultLifetime : nil
        return [inRedis, inApp, survey?.resultLifetime].compactMap { $0 }.min()
    }

    /// Why the results of some tasks never arrive, with the fix.
    var warning: String? { survey?.finding }

    /// Whether the Celery app of `-A` has a task with this name.
    func appDefines(task: String) -> Bool { app?.description?.tasks.contains(task) ?? false }

    /// Whether this task will stay PENDING.
    func hidesResult(of task: String) -> Bool { survey?.hides(task) ?? false }

    /// Starts the app's process, if there is one.
    func start() async throws {
        try await app?.start()
        if app?.description?.results == .disabled {
            celery.logger.notice("gateway: the app has no result backend, so only Chard workers report their tasks")
        }
    }

    func close() {
        app?.close()
        states.close()
        health.close()
    }

    // MARK: Sending

    /// Why the broker takes no messages. While it is set, requests fail at once instead of piling up.
    var outage: BrokerError? { health.brokerOutage }

    /// Returns when the broker has confirmed the tasks. A failure to send their events is ignored.
    func publish(_ tasks: [TaskMessages]) async throws(BrokerError) {
        do throws(BrokerError) {
            try await sender?.declare(tasks.flatMap(\.topologies), with: celery)
            try await celery.publish(tasks.flatMap(\.messages), timeout: timeout)
            health.recordConfirm()
        } catch {
            sender?.forgetDeclarations()
            health.recordPublishFailure(error)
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

    // MARK: Background work

    /// Probes the servers and supervises the app's process until it is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            group.addTask { await self.watch() }
            guard let app else { return }
            group.addTask { await app.supervise() }
            if let description = app.description, description.results != .backend {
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
            await health.probe()
            guard !Task.isCancelled else { return }

            let failure = health.firstFailure
            if let failure, !isFailing { celery.logger.error("gateway: cannot serve tasks\(suffix): \(failure)") }
            if failure == nil, isFailing { celery.logger.notice("gateway: serving tasks\(suffix) again") }
            isFailing = failure != nil

            celery.troubles.review()
            if survey?.finding != nil { survey?.refresh() }
            await waitForNextProbe(isFailing: isFailing)
        }
    }

    /// Waits until the next probe is due. An outage that a request notices ends the wait early.
    private func waitForNextProbe(isFailing: Bool) async {
        for _ in 0..<Self.healthyIntervalFactor {
            try? await Task.sleep(for: Self.outageProbeInterval)
            if isFailing || outage != nil { return }
        }
    }
}
