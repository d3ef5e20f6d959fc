import ChardAIClients
import ChardPostgres
import ChardSharding

extension TenantRows {
    /// Returns the outage of a tenant's server. Returns nil if a task for the tenant may start, because its server is
    /// available or it has moved to one that is.
    package func outage(of tenant: Int) async -> ServerOutage? {
        guard let name = routes.server(of: tenant), let outage = await shards[name]?.currentOutage() else { return nil }
        let hasMoved = await findNewOwner(of: tenant, except: name)
        return hasMoved ? nil : outage
    }

    /// Asks the other servers for a tenant, because a server that was switched off cannot report its moves.
    ///
    /// - Returns: Whether one of them owns it. The next call then goes there.
    func findNewOwner(of tenant: Int, except server: String) async -> Bool {
        await withTaskGroup(of: Bool.self) { group in
            for shard in shards.values where shard.name != server {
                group.addTask { [routes] in
                    guard let range = try? await shard.ownedRange(of: tenant) else { return false }
                    routes.learn(range, isOn: shard.name)
                    return true
                }
            }
            defer { group.cancelAll() }
            return await group.contains(true)
        }
    }
}

extension TenantShard {
    /// Returns the range that contains the tenant, if this server owns it.
    fileprivate func ownedRange(of tenant: Int) async throws -> TenantRange? {
        let sql = "SELECT first, last FROM chard.range_of($1) WHERE state IN ('owned', 'fenced')"
        let rows = try await call(on: primary) { [primary] in try await primary.query(sql, [.int(tenant)]) }
        return try rows.first.map { TenantRange(clamping: try $0.int("first"), try $0.int("last")) }
    }
}
