import ChardClient
import ChardMemory
import ChardStores
import Testing

@testable import ChardSettings

/// The conformance suites run against both, so that the memory stores cannot drift from Redis.
package enum StoreUnderTest: Sendable, CaseIterable {
    case memory, redis

    package static let available = allCases.filter {
        $0 == .memory || ServersUnderTest.redis != nil && ServersUnderTest.broker != nil
    }

    /// - Parameter body: Gets a name that no other test uses.
    package func use<Value>(
        _ body: (any HoldStore, any WorkerStore, _ name: String) async throws -> Value
    ) async throws -> Value {
        let name = TaskID.make()
        let celery =
            switch self {
            case .memory:
                Celery(
                    configuration: WorkerConfiguration(),
                    logger: .silent,
                    stores: MemoryLink(to: MemoryServers(clock: SystemClock())).stores()
                )
            case .redis: try Celery(configuration: ServersUnderTest.configuration(queue: QueueSettings(name: name)))
            }
        defer { celery.close() }
        return try await body(try #require(celery.holdStore), try #require(celery.workerStore), name)
    }
}
