import ChardConsul
import ChardHTTP
import ChardIO
import Logging
import Synchronization

/// Keeps a service registered: also with an agent that comes late, or was started anew and has forgotten everything.
final class Registration: Sendable {
    private let service: ConsulService
    /// The agent by whose side the service's address is looked for; nil: it has one.
    private let unsettled: ConsulURL?
    private let client: ConsulClient
    private let logger: Logger
    private let task = Mutex<Task<Void, Never>?>(nil)
    /// How long the agent is asked to wait for a change: whatever gets lost is noticed after that.
    private static let interval = Duration.seconds(10)

    /// - Parameter unsettled: The agent, when the service is to get the address that leads there.
    init(_ service: ConsulService, unsettled: ConsulURL?, client: ConsulClient, logger: Logger) {
        self.service = service
        self.unsettled = unsettled
        self.client = client
        self.logger = logger
    }

    func start() { task.withLock { $0 = Task { await run() } } }

    /// Deregisters; within three seconds, whatever hangs.
    func end() async {
        let task = task.withLock { $0 }
        task?.cancel()
        await task?.value
        do {
            try await client.within(.seconds(3)).deregister(service.id)
            logger.info("consul: deregistered \(service.id)")
        } catch {
            logger.warning("consul: \(error); Consul will deregister the service when its checks fail")
        }
    }

    private func run() async {
        var retry = Retry("consul", logger)
        var isNew = true
        var hash: String?
        while !Task.isCancelled {
            do {
                if isNew {
                    let service = await settled()
                    try await client.register(service)
                    hash = try await client.watchOwn(service.id, hash: nil, wait: Self.interval)
                    guard hash != nil else { throw unknown }
                    logger.info("consul: registered \(service.id) at \(service.address):\(service.port)")
                } else {
                    hash = try await client.watchOwn(service.id, hash: hash, wait: Self.interval)
                }
                isNew = hash == nil
                await retry.succeeded()
            } catch {
                hash = nil
                await retry.failed(error)
            }
        }
    }

    /// An agent does not forget at once. Without a pause, services would be registered in a loop.
    private var unknown: ServiceError {
        ServiceError(
            code: .notFound,
            attempt: "registering \(service.id) at Consul's agent \(client.address)",
            reason: "the agent does not list the service after registration; do several agents share this address?"
        )
    }

    private func settled() async -> ConsulService {
        guard let unsettled, let address = await OwnAddress.towards(unsettled) else { return service }
        return service.moved(to: address)
    }
}
