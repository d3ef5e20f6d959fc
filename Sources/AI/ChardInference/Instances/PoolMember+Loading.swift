import ChardAIClients
import ChardIO

extension PoolMember {
    private static let pollInterval = Duration.milliseconds(250)

    /// Makes a call once the instance has finished loading and has listed its models.
    ///
    /// llama.cpp responds with its only model whatever name a request has, so the list must be known first.
    ///
    /// - Parameter call: Gets the model's name as the instance spells it.
    func whenReady<Response>(for model: String, _ call: (String) async throws -> Response) async throws -> Response {
        let deadline = MonotonicTime.now.advanced(by: loadTimeout)
        while true {
            if findings.checked == nil || findings.isLoading { await check(ifOlderThan: Self.pollInterval) }
            try Task.checkCancellation()

            if !findings.isLoading {
                guard has(model) != false else { throw ModelServerError.unknownModel("\(model) is not in its list") }
                do {
                    return try await call(spelling(of: model))
                } catch ModelServerError.loading {
                    noteLoading()
                }
            }

            guard MonotonicTime.now < deadline else { throw ModelServerError.loading }
            try await Task.sleep(for: Self.pollInterval)
        }
    }

    /// Returns the name under which the instance lists a model, preferring an exact match.
    private func spelling(of model: String) -> String {
        let listed = findings.models?[ModelName.key(model)] ?? []
        return listed.first { ModelName.full($0) == ModelName.full(model) } ?? listed.first ?? model
    }
}
