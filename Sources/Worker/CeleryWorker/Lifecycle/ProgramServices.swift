import Logging
import ServiceLifecycle
import Synchronization

/// The services of a worker program, such as its connection pools.
///
/// A service that ends by itself shuts the worker down gracefully, and the others keep running until its last task has ended.
final class ProgramServices: Sendable {
    private struct Member: Service, CustomStringConvertible {
        let service: any Service
        let owner: ProgramServices

        var description: String { "\(type(of: service))" }

        func run() async { await owner.serve(self) }
    }

    private struct State {
        var isStopping = false
        var failure: CeleryError?
    }

    private let services: [any Service]
    private let worker: Worker
    private let starts = AsyncStream.makeStream(of: Void.self)
    private let state = Mutex(State())

    private var logger: Logger { worker.core.logger }
    private var gracePeriod: Duration { worker.core.configuration.worker.gracePeriod }

    init(_ services: [any Service], of worker: Worker) {
        self.services = services
        self.worker = worker
    }

    /// Starts the services, runs `body`, and then shuts them down in reverse order.
    func run(_ body: () async throws -> Void) async throws {
        guard !services.isEmpty else { return try await body() }
        var configuration = ServiceGroupConfiguration(
            services: services.map {
                .init(service: Member(service: $0, owner: self), successTerminationBehavior: .ignore)
            },
            logger: logger
        )
        configuration.maximumGracefulShutdownDuration = gracePeriod
        let group = ServiceGroup(configuration: configuration)
        let running = Task { try await group.run() }
        for await _ in starts.stream.prefix(services.count) {}
        var failure: (any Error)?
        do { try await body() } catch { failure = error }
        state.withLock { $0.isStopping = true }
        await group.triggerGracefulShutdown()
        // The members record their own errors.
        _ = await running.result
        if let failure = failure ?? state.withLock({ $0.failure }) { throw failure }
    }

    private func serve(_ member: Member) async {
        starts.continuation.yield()
        do {
            try await member.service.run()
            if !state.withLock(\.isStopping) {
                fail("the service \(member) ended while the worker was running; wait for `gracefulShutdown()` in it")
            }
        } catch {
            if !(error is CancellationError && Task.isCancelled) { fail("the service \(member) failed: \(error)") }
        }
        guard Task.isCancelled else { return }
        logger.warning(
            """
            cancelled the service \(member), because the services did not stop within worker.grace_period; use \
            `cancelWhenGracefulShutdown` in those that run until they are cancelled
            """
        )
    }

    private func fail(_ reason: String) {
        logger.error("\(reason)")
        state.withLock { $0.failure = $0.failure ?? .notRunning(reason) }
        worker.stop()
    }
}
