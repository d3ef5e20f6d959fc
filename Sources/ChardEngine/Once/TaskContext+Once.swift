import CeleryProtocol

extension TaskContext {
    /// Runs a step that must take effect once, such as a payment, and returns its first answer ever after: in retries, in
    /// starts after a crash, and in other tasks that name the same step.
    ///
    /// ```swift
    /// let receipt = try await context.once("charge-\(order)") {
    ///     try await bank.charge(order)
    /// } inDoubt: {
    ///     try await bank.receipt(of: order)          // nil: it was not charged
    /// }
    /// ```
    ///
    /// A step that throws did not take place and may run again. One whose run died in its middle, or was cancelled there,
    /// is in doubt. Whoever comes while another run is at it waits for that one's answer.
    ///
    /// - Parameters:
    ///   - name: Of the step, the same for all tasks that use the same Redis.
    ///   - lifetime: How long the answer is remembered.
    ///   - work: The step.
    ///   - inDoubt: Looks whether the step took place, and returns its answer, or nil if it did not.
    /// - Throws: What the step throws; `OnceError`, also for a step in doubt without `inDoubt`; what Redis says when it
    ///   does not answer, before the step has begun.
    public func once<Answer: Codable & Sendable>(
        _ name: String,
        for lifetime: Duration = .seconds(30 * 86_400),
        _ work: () async throws -> Answer,
        inDoubt: (() async throws -> Answer?)? = nil
    ) async throws -> Answer {
        let ledger = try onceLedger()
        let step = OnceStep(name: name, token: TaskID.make(), lifetime: lifetime)
        var takesOver = false
        while true {
            switch try await ledger.begin(step, takesOver: takesOver) {
            case .done(let bytes): return try Self.answer(bytes, of: name)
            case .isRunning:
                takesOver = false
                try await Task.sleep(for: .milliseconds(200))
            case .inDoubt:
                guard let inDoubt else { throw OnceError.inDoubt(name) }
                if let answer = try await inDoubt() { return try await remember(answer, step, ledger) }
                takesOver = true
            case .mayRun: return try await remember(try await run(work, step, ledger), step, ledger)
            }
        }
    }

    /// As above, for a step without an answer.
    ///
    /// - Parameters:
    ///   - name: Of the step.
    ///   - lifetime: How long it is remembered that it took place.
    ///   - work: The step.
    ///   - inDoubt: Whether the step took place.
    public func once(
        _ name: String,
        for lifetime: Duration = .seconds(30 * 86_400),
        _ work: () async throws -> Void,
        inDoubt: (() async throws -> Bool)? = nil
    ) async throws {
        let look = inDoubt.map { inDoubt in { () async throws -> Bool? in try await inDoubt() ? true : nil } }
        _ = try await once(
            name,
            for: lifetime,
            { () async throws -> Bool in
                try await work()
                return true
            },
            inDoubt: look
        )
    }

    /// The run is heard of until the step has ended.
    private func run<Answer>(
        _ work: () async throws -> Answer,
        _ step: OnceStep,
        _ ledger: any OnceLedger
    ) async throws -> Answer {
        let signs = Task {
            while (try? await Task.sleep(for: .seconds(3))) != nil { try? await ledger.renew(step) }
        }
        defer { signs.cancel() }
        do {
            return try await work()
        } catch {
            // In a task of its own, for this one may be cancelled.
            let isUnknown = isCancelled || error is CancellationError
            await Task { try? await (isUnknown ? ledger.doubt(step) : ledger.leave(step)) }.value
            throw error
        }
    }

    /// What took place is not forgotten for a Redis that is away for a moment.
    private func remember<Answer: Codable>(
        _ answer: Answer,
        _ step: OnceStep,
        _ ledger: any OnceLedger
    ) async throws -> Answer {
        let bytes = try CeleryEncoder().json(answer)
        let first = try await Task {
            for pause in [0.1, 0.5, 1, 2, 4, 8] {
                do { return try await ledger.finish(step, answer: bytes) } catch {
                    try? await Task.sleep(for: .seconds(pause))
                }
            }
            return try await ledger.finish(step, answer: bytes)
        }.value
        return first == bytes ? answer : try Self.answer(first, of: step.name)
    }

    private static func answer<Answer: Decodable>(_ bytes: [UInt8], of name: String) throws -> Answer {
        do {
            return try CeleryDecoder().decode(Answer.self, json: bytes)
        } catch {
            throw OnceError.unreadable(name)
        }
    }

    private func onceLedger() throws(OnceError) -> any OnceLedger {
        guard let results = services.results else {
            throw .notAvailable("they need Redis as the result backend; set result_backend.url")
        }
        guard PoolMembership.current == nil else {
            throw .notAvailable("they are not supported with pool: processes; run the task on the worker's threads")
        }
        return results.onceLedger
    }
}
