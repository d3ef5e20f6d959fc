import ChardIO

/// What the cluster knows: which services there are, and where.
extension ConsulClient {
    /// Where the service is healthy, once that is not as it was at `index`, or after `wait`. In a steady order.
    ///
    /// - Parameter index: That of the last answer; 0 answers at once.
    package func instances(
        of service: String,
        tag: String? = nil,
        after index: UInt64 = 0,
        wait: Duration = ConsulClient.blockingWait
    ) async throws -> ConsulQuery<[ServerAddress]> {
        var query: [(String, String?)] = [("passing", "true")]
        if let tag { query.append(("tag", tag)) }
        if index > 0 { query += [("index", "\(index)"), ("wait", wait.consulText)] }
        let attempt = "looking up service \(service)"
        let answer = try await send(
            "GET",
            "health/service/\(URLParts.encode(service))",
            query: query,
            wait: index > 0 ? wait : .zero,
            attempt: attempt
        )
        let instances = try decode([ConsulInstance].self, answer, attempt: attempt)
        return ConsulQuery(value: Self.addresses(instances), index: ConsulQuery<Void>.next(after: index, answer.index))
    }

    /// Those that have a port, by their ids, each once.
    static func addresses(_ instances: [ConsulInstance]) -> [ServerAddress] {
        var found: [ServerAddress] = []
        for instance in instances.sorted(by: { $0.id < $1.id }) where instance.port > 0 {
            let address = ServerAddress(instance.address, instance.port)
            if !found.contains(address) { found.append(address) }
        }
        return found
    }
}
