import ChardAIClients
import ChardIO
import Synchronization

/// One instance: its client, its breaker, and what its last check found.
final class PoolMember: Sendable {
    struct Findings: Sendable {
        /// nil: not checked yet.
        var isHealthy: Bool?
        /// When the last check ended.
        var checked: MonotonicTime?
        /// The names that it lists, by `ModelName.key`; nil: not known yet.
        var models: [String: [String]]?
        /// By `ModelName.key`: what it said since the last check that it has not.
        var lacking: Set<String> = []
        /// Why the last check failed.
        var problem: String?
        /// Checks in a row to which it said nothing in time.
        var silences = 0
        /// Whether it has last reported that it is loading its model.
        var isLoading = false

        var names: [String] { (models ?? [:]).values.joined().map(ModelName.short) }
    }

    /// Calls whose answers have not begun, and what ends them.
    private struct Waiting {
        var last = 0
        var cancellations: [Int: @Sendable () -> Void] = [:]
    }

    /// A busy machine may miss one.
    private static let mostSilences = 2

    let number: Int
    let server: any ModelServer
    let breaker: SharedBreaker
    /// How long a call waits while the instance loads its model.
    let loadTimeout: Duration
    private let state = Mutex(Findings())
    private let waiting = Mutex(Waiting())
    private let checks = SingleFlight<Void, Never>()

    init(number: Int, server: any ModelServer, breaker: SharedBreaker, loadTimeout: Duration = .zero) {
        self.loadTimeout = loadTimeout
        self.number = number
        self.server = server
        self.breaker = breaker
    }

    var findings: Findings { state.withLock { $0 } }

    /// Whether it has the model; nil: not known.
    func has(_ model: String) -> Bool? {
        let name = ModelName.key(model)
        return state.withLock { $0.lacking.contains(name) ? false : $0.models?.keys.contains(name) }
    }

    /// It said that it does not have the model after all.
    func lacks(_ model: String) {
        state.withLock { _ = $0.lacking.insert(ModelName.key(model)) }
    }

    func noteLoading() { state.withLock { $0.isLoading = true } }

    /// Asks it for its models.
    ///
    /// - Parameter age: A check that ended within this time counts.
    func check(ifOlderThan age: Duration = .zero) async {
        if let checked = findings.checked, age > .zero, checked.advanced(by: age) > .now { return }
        _ = try? await checks.value(for: "") { _ in await self.runCheck() }
    }

    /// Starts a health check, which tells an outage from a server that is up but fails calls. The periodic checks can
    /// miss a short outage.
    func callFailed() {
        if findings.isHealthy != false { Task { await self.check() } }
    }

    private func runCheck() async {
        do {
            let models = Dictionary(grouping: try await server.models(), by: ModelName.key)
            let wasDown = state.withLock { findings in
                defer { findings = Findings(isHealthy: true, checked: .now, models: models) }
                return findings.isHealthy == false
            }
            if wasDown { await breaker.allowProbe() }
        } catch is CancellationError {
            return
        } catch {
            var isSilent = false
            if case ModelServerError.timedOut = error { isSilent = true }
            let silences = state.withLock {
                $0.isHealthy = false
                $0.checked = .now
                $0.problem = "\(error)"
                $0.isLoading = error as? ModelServerError == .loading
                $0.silences = isSilent ? $0.silences + 1 : 0
                return $0.silences
            }
            if silences >= Self.mostSilences { endWaiting() }
        }
    }

    // MARK: Calls

    func nextCall() -> Int {
        waiting.withLock { waiting in
            waiting.last += 1
            return waiting.last
        }
    }

    /// Lets the call be ended when the instance falls silent.
    func remember(_ call: Int, cancel: @escaping @Sendable () -> Void) {
        waiting.withLock { $0.cancellations[call] = cancel }
    }

    func forget(_ call: Int) { waiting.withLock { _ = $0.cancellations.removeValue(forKey: call) } }

    private func endWaiting() {
        let cancellations = waiting.withLock { waiting in
            defer { waiting.cancellations = [:] }
            return waiting.cancellations.values
        }
        for cancel in cancellations { cancel() }
    }
}
