import ChardAIClients
import ChardHTTP
import Logging

extension InferenceService {
    /// A waiting message carries the model's name in a header, whose size is limited.
    private static let maxModelBytes = 1_000

    /// Why the instances have not answered a request.
    private struct Failures {
        var outages: [ServerOutage]
        /// The errors of instances that had accepted the request.
        var errors: [(address: String, error: ModelServerError)] = []
        var denial: InferenceError?
    }

    /// Makes a call on an instance. It is repeated through an outage if its task waits in its slot.
    ///
    /// - Parameter call: Gets the instance, and the number of the attempt from 1 on.
    func onSomeInstance<Answer: Sendable>(
        _ model: String,
        preferring preferred: String? = nil,
        _ call: @Sendable (any ModelServer, Int) async throws -> Answer
    ) async throws -> Answer {
        let service = Self.service(model)
        let caller = ServerCalls.caller
        while true {
            // It counts from its start, because a rejection of a parallel call usually comes before its answer.
            caller?.countAnswers(from: service, by: 1)
            do {
                return try await onEachInstance(model, preferring: preferred, call)
            } catch {
                caller?.countAnswers(from: service, by: -1)
                guard let outage = error as? ServerOutage, !outage.mayBeCausedByCall else { throw error }
                let wait = max(outage.retryAfter ?? .zero, Self.checkValidity)
                let hasWaited = try await caller?.waitInSlot(for: service, named: outage.server, lasting: wait)
                guard hasWaited == true else { throw outage }
            }
        }
    }

    /// Makes a call on one instance after the other, until one answers.
    private func onEachInstance<Answer: Sendable>(
        _ model: String,
        preferring preferred: String?,
        _ call: @Sendable (any ModelServer, Int) async throws -> Answer
    ) async throws -> Answer {
        let pool = try started().pool
        var tried: Set<Int> = []
        var failures = Failures(outages: pool.outages(for: model))
        while let lease = try await lease(model, in: pool, tried: tried, preferring: preferred) {
            defer { lease.end() }
            if !tried.isEmpty { count(.moved) }
            tried.insert(lease.member.number)
            count(.upstreamCalls)
            do {
                return try await call(lease.member, tried.count)
            } catch let outage as ServerOutage {
                count(.upstreamErrors)
                failures.outages.append(outage)
            } catch let error as ModelServerError {
                count(.upstreamErrors)
                logger.debug("\(lease.member.address) failed for model \(model): \(error)")
                try add(error, at: lease.member.address, to: &failures)
            }
        }
        throw await noAnswer(model, pool, failures)
    }

    /// Records an instance's error, or throws if no other instance would accept the request either.
    private func add(_ error: ModelServerError, at address: String, to failures: inout Failures) throws {
        switch error {
        case .refused(let status, let message):
            let prefix = status == 413 ? "\(InferenceError.bodyTooLarge): " : ""
            throw InferenceError.refused(instance: address, message: prefix + message)
        case .unauthorized, .quotaExhausted:
            let denial = InferenceError.denied(instance: address, reason: "\(error)")
            onProblem("calls to this model server fail", denial)
            failures.denial = denial
        case .unknownModel: break
        default: failures.errors.append((address, error))
        }
    }

    /// Returns why no instance has answered.
    private func noAnswer(_ model: String, _ pool: InstancePool, _ failures: Failures) async -> any Error {
        // The request may be the cause, so its task must not repeat it without limit.
        if let last = failures.errors.last {
            let waits = failures.errors.map { $0.error.retryAfter }
            return InferenceError.unavailable(
                model: model,
                reason: "\(last.address): \(last.error)",
                retryAfter: waits.contains(nil) ? nil : waits.compactMap { $0 }.min()
            )
        }

        // An instance may have added the model, or gone down, since its last check.
        if failures.outages.isEmpty { await pool.check(ifOlderThan: Self.checkValidity) }
        let outages = failures.outages.isEmpty ? pool.outages(for: model) : failures.outages
        if let outage = outage(of: model, in: pool, combining: outages) { return outage }
        if let denial = failures.denial { return denial }
        guard pool.members.contains(where: { $0.list.has(model) == true }) else {
            return InferenceError.unknownModel(model, known: allowed(pool))
        }
        let reason = "the model was only just added to an instance"
        return InferenceError.unavailable(model: model, reason: reason, retryAfter: nil)
    }

    /// Asks an instance for its models, whatever is known of it.
    package func models(of instance: ModelInstance) async throws -> [String] {
        try await instance.server(configuration.limits).models().map(ModelName.short).sorted()
    }

    /// The models that can be asked for.
    private func allowed(_ pool: InstancePool) -> [String] {
        let names = Array(Set(pool.members.flatMap(\.list.names)))
        return configuration.models.isEmpty ? names : names.filter(isAllowed)
    }

    /// Whether the settings allow the model.
    func isAllowed(_ model: String) -> Bool {
        configuration.models.isEmpty || configuration.models.contains { ModelName.key($0) == ModelName.key(model) }
    }

    /// - Throws: `InferenceError` for a model that can't be asked for.
    func check(model: String) throws {
        guard !model.isEmpty else { throw InferenceError.invalid("model must not be empty") }
        guard model.utf8.count <= Self.maxModelBytes else {
            throw InferenceError.invalid("model must not be longer than \(Self.maxModelBytes) bytes")
        }
        guard isAllowed(model) else { throw InferenceError.unknownModel(model, known: configuration.models) }
    }
}
