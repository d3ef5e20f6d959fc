public import CeleryWorker
import ChardBuiltinTasks
import ChardChildProcesses
import ProcessEngine
public import ServiceLifecycle

/// A worker with your tasks, the built-in tasks, health checks and Consul registration. It reads `queues.yaml`, and
/// your tasks can use `TaskContext.tenant(_:)` and `TaskContext.inference`.
///
/// It is a service for your own `ServiceGroup`, which handles signals and ends the process:
///
///     let worker = try await ChardWorker(logger: logger) { celery in celery.register(Answer.self) }
///     let group = ServiceGroup(services: [worker, api], gracefulShutdownSignals: [.sigterm, .sigint], logger: logger)
///     try await group.run()
///
/// The short form is a program that can replace `chard worker`:
///
///     await ChardWorker.run { celery in celery.register(Answer.self) }
public struct ChardWorker: Service {
    private let worker: BuiltinWorker
    private let runtime: WorkerRuntime
    private let services: [any Service]

    /// The worker's client, for your other services. It closes when the worker has stopped.
    public var celery: Celery { worker.celery }

    /// Reads the settings and registers the tasks.
    ///
    /// A child of `pool: .processes` is another instance of your program. In a child, this initializer runs tasks and
    /// never returns, so the child starts none of your services.
    ///
    /// - Parameters:
    ///   - queues: The queues to consume. The default is all in `queues.yaml`.
    ///   - beat: Whether to also send periodic tasks, as `chard beat` does.
    ///   - overrides: Settings that take precedence over `queues.yaml` and the environment.
    ///   - logger: Gets all of Chard's log lines.
    ///   - setUp: Registers the tasks.
    public init(
        queues: [String]? = nil,
        beat: Bool = false,
        overrides: ConfigurationOverrides = ConfigurationOverrides(),
        logger: Logger = Logger(label: "chard"),
        _ setUp: @Sendable (Celery) async throws -> Void
    ) async throws {
        try await self.init(queues: queues, beat: beat, overrides: overrides, logger: logger) { celery, _ in
            try await setUp(celery)
        }
    }

    /// Creates a worker together with the services that its tasks use.
    ///
    /// The services that the setup appends start before the first task, and stop after the last, even if your group is
    /// cancelled.
    public init(
        queues: [String]? = nil,
        beat: Bool = false,
        overrides: ConfigurationOverrides = ConfigurationOverrides(),
        logger: Logger = Logger(label: "chard"),
        _ setUp: @Sendable (_ celery: Celery, _ services: inout [any Service]) async throws -> Void
    ) async throws {
        Self.prepareProcess()
        if let queues, queues.isEmpty {
            throw CeleryError.notRunning("starting a worker: `queues` is empty; name a queue, or pass nil for all")
        }

        var overrides = overrides
        overrides.queues = queues?.joined(separator: ",") ?? overrides.queues

        var services: [any Service] = []
        worker = try await BuiltinWorker(overrides, logger: logger) { try await setUp($0, &services) }
        self.services = services

        try await WorkerRuntime.prepare(worker.celery, companion: worker.companion)
        runtime = try WorkerRuntime(worker.celery, companion: worker.companion, sendsPeriodicTasks: beat)
    }

    /// Runs tasks until its group shuts down or is cancelled. Running tasks then get `worker.grace_period` to finish.
    ///
    /// - Throws: An error if the worker cannot start, or if it has stopped because the program must read its settings
    ///   again.
    public func run() async throws {
        defer { celery.close() }
        try await worker.run { try await runtime.runAsService(services: services) }
    }

    /// Runs `chard worker` with your tasks added, and ends the process.
    public static func run(_ register: @Sendable (Celery) throws -> Void) async -> Never {
        await run { celery, _ in try register(celery) }
    }

    /// Runs `chard worker` after an asynchronous setup, and ends the process.
    ///
    /// - Parameters:
    ///   - logger: Gets all of Chard's log lines. By default, they go to standard error in Celery's format.
    ///   - setUp: Registers the tasks.
    public static func run(logger: Logger? = nil, _ setUp: @Sendable (Celery) async throws -> Void) async -> Never {
        await run(logger: logger) { celery, _ in try await setUp(celery) }
    }

    /// Runs `chard worker` with services of your own, and ends the process.
    ///
    ///     await ChardWorker.run { celery, services in
    ///         let mailer = try await Mailer.connect()
    ///         services.append(mailer)
    ///         celery.register(Welcome.self) { task, _ in try await mailer.send(to: task.address) }
    ///     }
    ///
    /// The services start before the first task, and stop after the last. If one ends earlier, the worker shuts down
    /// gracefully and exits with status 1. A child of `pool: .processes` runs the setup, but none of the services.
    public static func run(
        logger: Logger? = nil,
        _ setUp: @Sendable (_ celery: Celery, _ services: inout [any Service]) async throws -> Void
    ) async -> Never {
        prepareProcess()
        await Celery.runProgram { options in
            var services: [any Service] = []
            let worker = try await BuiltinWorker(options.overrides, logger: logger) { try await setUp($0, &services) }
            try await worker.run {
                try await options.run(worker.celery, companion: worker.companion, services: services)
            }
        }
    }

    /// Does the process-wide setup that must precede reading the settings.
    private static func prepareProcess() {
        ProcessImage.rememberPath()
        WorkerConfiguration.register(sections: BuiltinTasks.sections + [ProcessSettings.self])
    }
}
