/// Which steps were done, and what they returned.
package protocol OnceLedger: Sendable {
    /// - Parameter token: Of an interrupted run that is known to have had no effect. Any other stays in doubt.
    func begin(_ step: OnceStep, takingOver token: String?) async throws -> OnceState
    /// The run is still working on the step.
    func renew(_ step: OnceStep) async throws
    /// - Parameter answer: Empty if the step took effect, but its result cannot be stored.
    /// - Returns: The first answer that was stored.
    func finish(_ step: OnceStep, answer: [UInt8]) async throws -> [UInt8]
    /// The step had no effect.
    func leave(_ step: OnceStep) async throws
    /// The step may have taken effect.
    func doubt(_ step: OnceStep, reason: String) async throws
    /// Keeps a task's owner, so that the monitor can retry the task for the same tenant and client.
    func remember(_ owner: StepOwner, ofTask id: String, for lifetime: Duration) async throws
}

/// A step as one run of a task sees it.
package struct OnceStep: Sendable {
    package static let defaultLifetime = Duration.seconds(30 * 86_400)

    package var name: String
    /// Identifies the run.
    package var token: String
    /// How long the answer is kept.
    package var lifetime: Duration
    package var owner = StepOwner()
    /// The name and the ID of the task, for operators.
    package var task = (name: "", id: "")

    package init(name: String, token: String, lifetime: Duration) {
        self.name = name
        self.token = token
        self.lifetime = lifetime
    }
}

/// What a run finds when it begins a step.
package enum OnceState: Sendable, Hashable {
    case mayRun
    case done([UInt8])
    /// Another run is working on it.
    case isRunning
    /// The run with this token was interrupted.
    case inDoubt(token: String)
}
