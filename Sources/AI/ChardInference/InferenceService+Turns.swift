import ChardAIClients
import ChardHTTP

extension InferenceService {
    /// Precedes the model in the name of a `ServerChoice.service`.
    private static let servicePrefix = "model "

    static func service(_ model: String) -> String { servicePrefix + ModelName.key(model) }

    /// Each model has its own turns, because a server runs its models side by side.
    private static func server(_ member: PoolMember, for model: String) -> ServerChoice.Server {
        let name = "\(member.health.name) (\(ModelName.short(ModelName.key(model))))"
        return ServerChoice.Server(name: name, maxCalls: member.maxCalls ?? unboundedCalls)
    }

    /// The instances at which a call to a service needs a turn now. It is empty if one of them has no bound.
    package func servers(for service: String) -> [ServerChoice.Server] {
        guard service.hasPrefix(Self.servicePrefix) else { return [] }
        let model = String(service.dropFirst(Self.servicePrefix.count))
        let members = (try? started())?.pool.candidates(for: model) ?? []
        return members.contains { $0.maxCalls == nil } ? [] : members.map { Self.server($0, for: model) }
    }

    /// The service at which a call to a model would need a turn. Nil if the model is invalid, or has no bound.
    package func service(ofModel model: String) -> String? {
        let service = Self.service(model)
        return (try? check(model: model)) == nil || servers(for: service).isEmpty ? nil : service
    }

    /// The service at which `complete` would need a turn. Nil if the request is invalid, or its answer is cached or
    /// under way.
    package func service(for request: ModelRequest, usesCache: Bool?, owner: String) async -> String? {
        guard let service = service(ofModel: request.model) else { return nil }
        guard usesCache ?? request.isDeterministic, let parts = try? started() else { return service }
        let key = CacheKey.scoped(CacheKey.completion(request), to: owner)
        if parts.completions.waiters(of: key) > 0 { return nil }
        return await parts.cache.contains(key) ? nil : service
    }

    /// Waits for an instance that has a turn for a call. Returns nil if no instance can take the call.
    ///
    /// - Parameters:
    ///   - tried: The numbers of the instances that have failed at it.
    ///   - preferred: The address of the instance that has the conversation cached.
    func lease(
        _ model: String,
        in pool: InstancePool,
        tried: Set<Int>,
        preferring preferred: String?
    ) async throws -> InstanceLease? {
        let members = pool.candidates(for: model, tried: tried, preferring: preferred)
        guard let caller = ServerCalls.caller, members.contains(where: { $0.maxCalls != nil }) else {
            return pool.lease(model, tried: tried, preferring: preferred)
        }

        var choice = ServerChoice(Self.service(model), at: members.map { Self.server($0, for: model) })
        choice.prefersFirst = members[0].address == preferred
        let turn = try await caller.turn(at: choice)
        let index = choice.servers.firstIndex { $0.name == turn.server } ?? 0
        return pool.lease(members[index], with: turn)
    }
}

/// The bound of an instance that has none, when it shares a model with one that has.
private let unboundedCalls = 1_000_000
