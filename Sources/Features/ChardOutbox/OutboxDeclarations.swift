import CeleryWorker
import ChardIO
import ChardStores

/// Remembers which topologies the relay has declared, so that most batches need no round trip.
final class OutboxDeclarations {
    /// The cache is emptied when it has more topologies than this.
    private static let maxTopologies = 10_000
    /// How long a failed declaration is remembered. It is short, so that rows retried after a fix are not rejected for
    /// the old reason.
    private static let errorLifetime = Duration.seconds(1)

    private let celery: Celery
    private var attempted: Set<MessageTopology> = []
    private var errors: [MessageTopology: (error: BrokerError, until: MonotonicTime)] = [:]

    init(_ celery: Celery) { self.celery = celery }

    /// Declares the topologies that are new. A user who may not declare a queue may still be able to publish to it.
    ///
    /// - Throws: If the broker is unreachable.
    func prepare(_ tasks: [OutboxTask]) async throws {
        if attempted.count > Self.maxTopologies {
            attempted = []
            errors = [:]
        }
        for task in tasks where attempted.insert(task.topology).inserted {
            _ = try await declare(task.topology)
        }
    }

    /// Declares a topology, unless its last declaration failed a moment ago.
    ///
    /// - Returns: The broker's error, or nil if the topology exists now.
    /// - Throws: If the broker is unreachable.
    func declare(_ topology: MessageTopology) async throws -> BrokerError? {
        if let (error, until) = errors[topology], MonotonicTime.now < until { return error }
        do {
            try await topology.declare(with: celery)
            return nil
        } catch {
            if error.endsConnection { _ = try await celery.checkBroker() }
            errors[topology] = (error, MonotonicTime.now.advanced(by: Self.errorLifetime))
            return error
        }
    }
}
