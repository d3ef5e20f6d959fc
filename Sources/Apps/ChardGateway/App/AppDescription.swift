import CeleryWorker

/// What the app reports when it has been imported.
struct AppDescription: Sendable {
    enum Results: String, Sendable {
        case backend
        /// `rpc://`
        case replies
        case disabled = "none"
    }

    let tasks: Set<String>
    let hasRoutes: Bool
    let results: Results
    /// The tasks that have a result backend of their own.
    let ownBackends: Set<String>
    /// The shortest time for which a final state is kept. Nil is for ever.
    let resultLifetime: Duration?

    init(_ report: CeleryValue) throws(GatewayError) {
        if let error = (report["error"] ?? report["usage_error"])?.stringValue { throw GatewayError(error) }
        guard let tasks = report["tasks"]?.arrayValue, let own = report["own_backends"]?.arrayValue,
            let results = report["results"]?.stringValue.flatMap(Results.init)
        else { throw GatewayError("the import failed; Python has printed the reason") }
        self.tasks = Set(tasks.compactMap(\.stringValue))
        self.results = results
        hasRoutes = report["has_routes"] == true
        ownBackends = Set(own.compactMap(\.stringValue))
        resultLifetime = report["result_lifetime"]?.doubleValue.map { .seconds(min($0, 1e9)) }
    }
}
