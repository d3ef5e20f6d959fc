import CeleryWorker
import ChardConsul
import ChardIO
import Logging
import Synchronization

/// Follows where the instances of a service are, by blocking queries. What was found last holds while Consul is away.
final class ServiceWatch: Sendable {
    private let target: ServiceTarget
    private let client: ConsulClient
    private let logger: Logger
    private let state = Mutex<(index: UInt64, found: [ServerAddress]?)>((0, nil))

    init(_ target: ServiceTarget, client: ConsulClient, logger: Logger) {
        self.target = target
        self.client = client
        self.logger = logger
    }

    /// Looks where they are now.
    func lookOnce(within limit: Duration) async {
        do {
            try await look(client.within(limit))
        } catch {
            logger.warning("consul: \(error); using the configured address until Consul is available")
        }
    }

    /// Follows them until the task is cancelled.
    func run() async {
        var retry = Retry("consul: service \(target.service.name)", logger)
        while !Task.isCancelled {
            do {
                try await look(client)
                await retry.succeeded()
            } catch {
                await retry.failed(error)
            }
        }
    }

    private func look(_ client: ConsulClient) async throws {
        let index = state.withLock { $0.index }
        let service = target.service
        let answer = try await client.instances(of: service.name, tag: service.tag, after: index)
        let isNews = state.withLock { state in
            state.index = answer.index
            defer { state.found = answer.value }
            return state.found != answer.value
        }
        guard isNews else { return }
        target.use(answer.value)
        let places = answer.value.map(\.description).joined(separator: ", ")
        logger.info(
            "consul: service \(service.name) is at \(places.isEmpty ? "no address; using the configured one" : places)"
        )
    }
}
