import ChardAIClients
import ChardIO
import Synchronization

/// One instance: its client, its models and its circuit breaker.
final class PoolMember: Sendable {
    /// Why an instance is unavailable.
    struct Problem: Error, CustomStringConvertible {
        let address: String
        let reason: String

        var description: String { "\(address): \(reason)" }
    }

    let number: Int
    let server: any ModelServer
    /// How many calls it may have in flight, from all workers. Nil for no bound.
    let maxCalls: Int?
    let list: ModelList
    let health: ServerHealth
    private let breaker: BreakerSettings
    /// By `ModelName.key`.
    private let failureRates = Mutex<[String: FailureRate]>([:])

    /// - Parameter report: Called repeatedly during an outage.
    init(
        number: Int,
        server: any ModelServer,
        maxCalls: Int? = nil,
        _ configuration: InferenceConfiguration,
        report: @escaping @Sendable (ServerOutage) -> Void
    ) {
        var rules = ServerRules()
        rules.silenceUntilProbe = configuration.healthInterval
        // A busy machine may miss one check, and cancelling a generation discards much work.
        rules.silenceUntilDown = configuration.healthInterval + configuration.limits.silence * 2
        rules.trustsProbes = true
        rules.suspectsCalls = true

        let list = ModelList(of: server)
        self.number = number
        self.server = server
        self.maxCalls = maxCalls
        self.list = list
        breaker = configuration.breaker
        health = ServerHealth(
            name: "model server \(server.address)",
            rules: rules,
            probe: { _ in await list.refresh() },
            error: { Problem(address: server.address, reason: $0) },
            report: report
        )
    }

    /// Returns why the instance cannot serve the model for now, or nil if it can be asked.
    func outage(for model: String) -> ServerOutage? { health.knownOutage(scope: ModelName.key(model)) }

    /// Asks the instance for its models, unless a check has ended within this time.
    func check(ifOlderThan age: Duration = .zero) async {
        if let checked = list.checked, checked.advanced(by: age) > .now { return }
        await health.probeAndWait()
    }

    /// Counts a call that the instance has served or failed, and pauses the model's calls if too many fail.
    func record(failure: ModelServerError?, for model: String) {
        let key = ModelName.key(model)
        let mustPause = failureRates.withLock { rates in
            rates[key, default: FailureRate()].record(isFailure: failure != nil, now: .now, breaker)
        }
        guard mustPause, let failure else { return }
        let reason = "the circuit breaker for \"\(model)\" is open after too many errors, such as: \(failure)"
        health.pause(key, reason: reason, for: breaker.openFor)
    }
}
