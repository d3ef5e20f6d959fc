import ChardServices
import Logging
import ServiceLifecycle
import Synchronization

/// The services of a worker program, such as its connection pools.
///
/// A service that ends by itself shuts the worker down gracefully, and the others keep running until its last task has ended.
final class ProgramServices: Sendable {
    /// Each service has a group of its own, so that one that must be cancelled does not take the others with it.
    private struct Running {
        let group: ServiceGroup
        let task: Task<Void, Never>
    }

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
        var own: (any Error)?
        do { try await body() } catch { own = error }
        for running in started.reversed() {
            await running.group.triggerGracefulShutdown()
            core.coldShutdown.onBegin { running.task.cancel() }
            await running.task.value
        }
        if let error = own ?? failure.withLock({ $0 }) { throw error }
    }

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
        // Detached, or it would shut down together with the app's group. The member records its own errors.
        let task = Task.detached { _ = try? await group.run() }
        for await _ in starts {}
        return Running(group: group, task: task)
    }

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
