import ChardServices
import Logging
import ServiceLifecycle
import Synchronization

/// Runs the services of a worker program, such as its connection pools, around the worker.
///
/// A service that ends by itself shuts the worker down gracefully, and the others keep running until its last task has
/// ended.
final class ProgramServices: Sendable {
    /// A service that has started. Each has a group of its own, so that cancelling one does not cancel the others.
    private struct Running {
        let group: ServiceGroup
        let task: Task<Void, Never>
    }

    /// Wraps a service, so that its group never sees an error.
    private struct Member: Service {
        let body: @Sendable () async -> Void

        func run() async { await body() }
    }

    private let services: [any Service]
    private let worker: Worker
    private let failure = Mutex<CeleryError?>(nil)

    private var core: WorkerCore { worker.core }

    init(_ services: [any Service], of worker: Worker) {
        self.services = services
        self.worker = worker
    }

    /// Starts the services, runs `body`, and then shuts them down in reverse order.
    func run(_ body: () async throws -> Void) async throws {
        var started: [Running] = []
        for service in services { started.append(await start(service)) }

        var bodyError: (any Error)?
        do {
            try await body()
        } catch {
            bodyError = error
        }

        for running in started.reversed() {
            await running.group.triggerGracefulShutdown()
            core.coldShutdown.onBegin { running.task.cancel() }
            await running.task.value
        }
        if let error = bodyError ?? failure.withLock({ $0 }) { throw error }
    }

    /// Starts a service, and returns when its group is running it.
    private func start(_ service: any Service) async -> Running {
        let (starts, start) = AsyncStream.makeStream(of: Never.self)
        let member = Member {
            start.finish()
            await self.serve(service)
        }
        var configuration = ServiceGroupConfiguration(
            services: [.init(service: member, successTerminationBehavior: .ignore)],
            logger: core.logger
        )
        configuration.maximumGracefulShutdownDuration = core.configuration.worker.gracePeriod
        let group = ServiceGroup(configuration: configuration)
        // The task is detached, or it would shut down together with the app's group. The member records its own errors.
        let task = Task.detached { _ = try? await group.run() }
        for await _ in starts {}
        return Running(group: group, task: task)
    }

    /// Runs a service, and stops the worker if the service fails or ends early.
    private func serve(_ service: any Service) async {
        let name = "the service \(type(of: service))"
        do {
            try await service.run()
            if !Task.isShuttingDownGracefully, !Task.isCancelled {
                fail("\(name) ended while the worker was running; wait for `gracefulShutdown()` in it")
            }
        } catch {
            let isStopped = error is CancellationError && (Task.isCancelled || Task.isShuttingDownGracefully)
            if !isStopped { fail("\(name) failed: \(error)") }
        }

        guard Task.isCancelled, !core.coldShutdown.hasBegun else { return }
        core.logger.warning(
            """
            cancelled \(name), because it did not stop within worker.grace_period; if it runs until it is cancelled, \
            wrap its work in `cancelWhenGracefulShutdown`
            """
        )
    }

    private func fail(_ reason: String) {
        core.logger.error("\(reason)")
        failure.withLock { $0 = $0 ?? .notRunning(reason) }
        worker.stop()
    }
}
