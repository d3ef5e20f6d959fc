import ChardAIClients
import Synchronization

extension InferenceService {
    /// Precedes the model's name in the name of its outage. Tasks wait for the model, which any instance may serve.
    package static let outagePrefix = "the model "
    /// For how long a health check shows that an instance is up, and which models it has.
    static let checkValidity = Duration.seconds(1)

    /// Returns why no instance can serve a model for now, or nil if a task that needs it may start.
    package func outage(of model: String) async -> ServerOutage? {
        guard let pool = try? started().pool else { return nil }
        // Another worker may have seen the outage first.
        await pool.check(ifOlderThan: Self.checkValidity)
        guard pool.available(for: model).isEmpty else { return nil }
        return outage(of: model, in: pool, combining: pool.outages(for: model))
    }

    /// Returns a model's outage, which lasts until the first of its instances' outages ends.
    func outage(of model: String, in pool: InstancePool, combining outages: [ServerOutage]) -> ServerOutage? {
        var reason = outages.map(\.description).joined(separator: "; ")
        if pool.members.isEmpty || hasLostItsHosts(model, in: pool) {
            reason = "Consul lists no healthy model server" + (pool.members.isEmpty ? "" : " that has \(model)")
            onProblem("tasks for models wait in the broker", PoolMember.Problem(address: "inference", reason: reason))
        } else if outages.isEmpty {
            return nil
        }

        var outage = ServerOutage(
            server: Self.outagePrefix + model,
            cause: InferenceError.unavailable(model: model, reason: reason, retryAfter: nil),
            duration: outages.map(\.duration).min() ?? .zero
        )
        outage.retryAfter = outages.map { $0.retryAfter ?? .zero }.min()
        outage.mayBeCausedByCall = outages.contains(where: \.mayBeCausedByCall)
        return outage
    }

    private func hasLostItsHosts(_ model: String, in pool: InstancePool) -> Bool {
        formerModels.withLock { $0.contains(ModelName.key(model)) }
            && pool.members.allSatisfy { $0.list.has(model) == false }
    }
}
