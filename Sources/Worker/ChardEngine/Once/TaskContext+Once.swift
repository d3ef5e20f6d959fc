import CeleryProtocol
import ChardStores

extension TaskContext {
    /// The steps that the calling code is inside of, outermost first.
    @TaskLocal static var enclosingSteps: [String] = []
    /// How often a call checks on a step that another run is working on.
    private static let stepPollInterval = Duration.milliseconds(200)

    /// The code of a step that may call `once` again, or write to a session.
    private enum StepPart: String {
        case work, check

        /// The entry in `enclosingSteps`. The identities of stored writes are made from it, so it must not change.
        func entry(forStep name: String) -> String { "\(rawValue) \(name)" }
    }

    /// Runs a step that must take effect once, such as a payment, and returns its first result from then on: in
    /// retries, in starts after a crash, and in other tasks that name the same step.
    ///
    /// ```swift
    /// let receipt = try await context.once("charge-\(order)") {
    ///     try await bank.charge(order)
    /// } inDoubt: {
    ///     try await bank.receipt(of: order)          // nil: it was not charged
    /// } doubtOn: { error in
    ///     error is Bank.Timeout
    /// }
    /// ```
    ///
    /// A step that throws had no effect and may run again. A step is in doubt if its run died or was cancelled, or if
    /// it threw an error that `doubtOn` accepts. A call waits while another run is working on the step.
    ///
    /// - Parameters:
    ///   - name: Identifies the step.
    ///   - lifetime: How long the result is remembered.
    ///   - scope: Which tasks share the name.
    ///   - work: The step.
    ///   - inDoubt: Checks whether the step took effect, and returns its result, or nil if it did not.
    ///   - doubtOn: Whether the step may have taken effect although it threw this error, such as a timeout.
    /// - Throws: The step's error. `OnceError`, also for a step in doubt without `inDoubt`. Redis's error if it is
    ///   unavailable before the step has begun.
    public func once<Answer: Codable & Sendable>(
        _ name: String,
        for lifetime: Duration = .seconds(30 * 86_400),
        scope: OnceScope = .client,
        _ work: () async throws -> Answer,
        inDoubt: (() async throws -> Answer?)? = nil,
        doubtOn: (any Error) -> Bool = { _ in false }
    ) async throws -> Answer {
        let enclosing = Self.enclosingSteps
        guard !enclosing.contains(StepPart.work.entry(forStep: name)) else {
            throw OnceError.notAvailable("the step \(name) would wait for itself; give the inner step another name")
        }

        let attempt = try StepAttempt(name, lifetime: lifetime, scope: scope, in: self)
        var hadNoEffect = false
        while true {
            switch try await attempt.begin(hadNoEffect: exchange(&hadNoEffect, with: false)) {
            case .done(let bytes): return try Self.decode(bytes, of: name)
            case .isRunning: try await Task.sleep(for: Self.stepPollInterval)
            case .inDoubt:
                guard let inDoubt else { throw OnceError.inDoubt(name) }
                let steps = enclosing + [StepPart.check.entry(forStep: name)]
                let checked = try await Self.$enclosingSteps.withValue(steps) { try await inDoubt() }
                if let checked { return try await Self.finish(attempt, step: name, with: checked) }
                hadNoEffect = true
            case .mayRun:
                let steps = enclosing + [StepPart.work.entry(forStep: name)]
                let result: Answer
                do {
                    result = try await Self.$enclosingSteps.withValue(steps) { try await work() }
                } catch {
                    if isCancelled || error is CancellationError || doubtOn(error) {
                        await attempt.doubt(cause: "\(type(of: error))")
                    } else {
                        await attempt.leave()
                    }
                    throw error
                }
                return try await Self.finish(attempt, step: name, with: result)
            }
        }
    }

    /// Runs a step that must take effect once, and has no result.
    ///
    /// - Parameters:
    ///   - name: Identifies the step.
    ///   - lifetime: How long it is remembered that the step took effect.
    ///   - scope: Which tasks share the name.
    ///   - work: The step.
    ///   - inDoubt: Whether the step took effect.
    ///   - doubtOn: Whether the step may have taken effect although it threw this error.
    public func once(
        _ name: String,
        for lifetime: Duration = .seconds(30 * 86_400),
        scope: OnceScope = .client,
        _ work: () async throws -> Void,
        inDoubt: (() async throws -> Bool)? = nil,
        doubtOn: (any Error) -> Bool = { _ in false }
    ) async throws {
        // The result is any value, because an operator may have resolved the step with one of another type.
        let done = CeleryValue.bool(true)
        let check = inDoubt.map { inDoubt in
            { () async throws -> CeleryValue? in try await inDoubt() ? done : .none }
        }
        _ = try await once(
            name,
            for: lifetime,
            scope: scope,
            { () async throws -> CeleryValue in
                try await work()
                return done
            },
            inDoubt: check,
            doubtOn: doubtOn
        )
    }

    /// Stores a step's result, and returns the one that was stored first. A result that cannot be encoded still ends
    /// the step.
    private static func finish<Answer: Codable>(
        _ attempt: StepAttempt,
        step name: String,
        with value: Answer
    ) async throws -> Answer {
        let bytes: [UInt8]
        do {
            bytes = try CeleryEncoder().json(value)
        } catch {
            _ = try await attempt.finish([])
            throw error
        }
        let first = try await attempt.finish(bytes)
        return first == bytes ? value : try decode(first, of: name)
    }

    private static func decode<Answer: Decodable>(_ bytes: [UInt8], of name: String) throws -> Answer {
        do {
            return try CeleryDecoder().decode(Answer.self, json: bytes)
        } catch {
            throw OnceError.unreadable(name)
        }
    }
}
