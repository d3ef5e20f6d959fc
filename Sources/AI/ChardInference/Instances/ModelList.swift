import ChardAIClients
import ChardIO
import Synchronization

/// The models that an instance has. Asking for them is also its health check.
final class ModelList: Sendable {
    private struct State {
        /// When the last check ended.
        var checked: MonotonicTime?
        /// The names that the instance lists, by `ModelName.key`. Nil until it has listed them.
        var listed: [String: [String]]?
        /// The keys of the models that calls have found missing since the last check.
        var missing: Set<String> = []
    }

    private let server: any ModelServer
    private let state = Mutex(State())

    init(of server: any ModelServer) { self.server = server }

    /// When the last check ended, or nil before the first.
    var checked: MonotonicTime? { state.withLock { $0.checked } }

    var names: [String] { state.withLock { $0.listed ?? [:] }.values.joined().map(ModelName.short) }

    /// Whether the instance has the model, or nil if that is not known.
    func has(_ model: String) -> Bool? {
        let key = ModelName.key(model)
        return state.withLock { $0.missing.contains(key) ? false : $0.listed?.keys.contains(key) }
    }

    func noteMissing(_ model: String) { state.withLock { _ = $0.missing.insert(ModelName.key(model)) } }

    /// Returns the name under which the instance lists a model, preferring an exact match.
    func spelling(of model: String) -> String {
        let listed = state.withLock { $0.listed?[ModelName.key(model)] } ?? []
        return listed.first { ModelName.full($0) == ModelName.full(model) } ?? listed.first ?? model
    }

    /// Asks the instance for its models. Returns why it is down, or nil if it responds.
    func refresh() async -> String? {
        do {
            let listed = Dictionary(grouping: try await server.models(), by: ModelName.key)
            state.withLock { $0 = State(checked: .now, listed: listed) }
            return nil
        } catch {
            state.withLock { $0 = State(checked: .now, listed: $0.listed) }
            return (error as? ModelServerError)?.reasonToBeDown
        }
    }
}
