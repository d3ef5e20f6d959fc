import CeleryProtocol
import ChardClient
import OrderedCollections

/// What the app reports when it has been imported.
package struct AppDescription: Sendable {
    /// How the app stores its results.
    package enum Results: String, Sendable {
        case backend
        /// Results are sent as replies, with the backend `rpc://`.
        case replies
        case disabled = "none"
    }

    package let tasks: Set<String>
    package let hasRoutes: Bool
    package let results: Results
    /// The tasks that have a result backend of their own.
    package let ownBackends: Set<String>
    /// For each task that has any, the parameters whose names start with `tenant`.
    package private(set) var tenantParameters: [String: [String]] = [:]
    /// The shortest time for which a final state is kept. Nil if states never expire.
    package let resultLifetime: Duration?

    init(_ report: CeleryValue) throws(AppUnavailable) {
        if let error = (report["error"] ?? report["usage_error"])?.stringValue { throw AppUnavailable(error) }
        guard let tasks = report["tasks"]?.arrayValue, let ownBackendNames = report["own_backends"]?.arrayValue,
            let results = report["results"]?.stringValue.flatMap(Results.init)
        else { throw AppUnavailable("the import failed; Python has printed the reason") }

        self.tasks = Set(tasks.compactMap(\.stringValue))
        self.results = results
        hasRoutes = report["has_routes"] == true
        ownBackends = Set(ownBackendNames.compactMap(\.stringValue))
        resultLifetime = report["result_lifetime"]?.doubleValue.map { .seconds(min($0, 1e9)) }
        for (task, names) in report["tenant_parameters"]?.mapValue ?? [:] {
            tenantParameters[task] = names.arrayValue?.compactMap(\.stringValue)
        }
    }
}
