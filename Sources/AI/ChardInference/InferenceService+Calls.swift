import ChardAIClients
import Logging

extension InferenceService {
    /// Makes a call on one instance after the other, until one answers.
    ///
    /// - Parameter call: Gets the instance, and the number of the attempt from 1 on.
    func onSomeInstance<Answer: Sendable>(
        _ model: String,
        preferring preferred: String? = nil,
        _ call: @Sendable (any ModelServer, Int) async throws -> Answer
    ) async throws -> Answer {
        let pool = try started().pool
        var tried: Set<Int> = []
        var errors: [(address: String, error: ModelServerError)] = []
        while let lease = await pool.lease(model, tried: tried, preferring: preferred) {
            if !tried.isEmpty { count(.moved) }
            tried.insert(lease.member.number)
            do {
                return try await attempt(lease) { try await call($0, tried.count) }
            } catch let error as ModelServerError {
                if case .unknownModel = error { lease.member.lacks(model) }
                let address = lease.member.server.address
                if case .refused(let status, var message) = error {
                    if status == 413 { message = "\(InferenceError.bodyTooLarge): \(message)" }
                    throw InferenceError.refused(instance: address, message: message)
                }
                logger.debug("\(address) failed for model \(model): \(error)")
                errors.append((address, error))
            }
        }
        throw await noAnswer(model, pool, errors)
    }

    private func attempt<Answer: Sendable>(
        _ lease: InstanceLease,
        _ call: (any ModelServer) async throws -> Answer
    ) async throws -> Answer {
        count(.upstreamCalls)
        do {
            let answer = try await call(lease.member)
            await lease.end(success: true)
            return answer
        } catch let error as ModelServerError {
            count(.upstreamErrors)
            await lease.end(success: !error.countsAgainstServer)
            throw error
        } catch {
            await lease.end(success: nil)
            throw error
        }
    }

    /// Why no instance could be had, or none answered.
    private func noAnswer(
        _ model: String,
        _ pool: InstancePool,
        _ errors: [(address: String, error: ModelServerError)]
    ) async -> InferenceError {
        if pool.members.allSatisfy({ $0.has(model) == false }) {
            // What they have may not be known yet, or have changed since.
            await pool.check(ifOlderThan: .seconds(1))
            guard pool.members.contains(where: { $0.has(model) == true }) else {
                return .unknownModel(model, known: allowed(pool))
            }
            return .unavailable(model: model, reason: "the model was only just added to an instance", retryAfter: nil)
        }
        if let last = errors.last {
            let waits = errors.map { $0.error.retryAfter }
            return .unavailable(
                model: model,
                reason: "\(last.address): \(last.error)",
                retryAfter: waits.contains(nil) ? nil : waits.compactMap { $0 }.min()
            )
        }
        return .unavailable(
            model: model,
            reason: "the circuit breakers of all instances are open after too many errors",
            retryAfter: nil
        )
    }

    /// Asks an instance for its models, whatever is known of it.
    package func models(of instance: ModelInstance) async throws -> [String] {
        try await instance.server(configuration.limits).models().map(ModelName.short).sorted()
    }

    /// The models that can be asked for.
    private func allowed(_ pool: InstancePool) -> [String] {
        let names = Array(Set(pool.members.flatMap(\.findings.names)))
        return configuration.models.isEmpty ? names : names.filter(isAllowed)
    }

    /// Whether the settings allow the model.
    func isAllowed(_ model: String) -> Bool {
        configuration.models.isEmpty || configuration.models.contains { ModelName.key($0) == ModelName.key(model) }
    }

    /// - Throws: `InferenceError` for a model that can't be asked for.
    func check(model: String) throws {
        guard !model.isEmpty else { throw InferenceError.invalid("model must not be empty") }
        guard isAllowed(model) else { throw InferenceError.unknownModel(model, known: configuration.models) }
    }
}
