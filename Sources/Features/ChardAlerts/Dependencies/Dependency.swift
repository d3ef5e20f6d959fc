/// Something that tasks need, and how to check it.
///
/// A new kind is one file in the monitor's Dependencies/Kinds and one line in `Dependencies.all`, or is in
/// ChardCLI/DependencyChecks. It then appears on the Overview, in alerts, in `/metrics` and in the API.
package struct Dependency: Sendable {
    /// Stable: metrics, alerts and the API use it.
    package struct ID: Sendable, Hashable {
        package let text: String

        package init(_ text: String) { self.text = text }

        package static let broker = ID("broker")
        package static let redis = ID("redis")
        package static let processes = ID("postgres:processes")
        /// The tenant stores and vector stores together, as the Shards page reads them.
        package static let stores = ID("stores")
        package static let workers = ID("workers")
    }

    /// A server that the check connects to.
    package struct Server: Sendable {
        /// Without credentials.
        package var address: String
        /// The subject of a sentence, such as "The broker".
        package var subject: String
        /// What to do if it does not respond.
        package var advice: String

        package init(address: String, subject: String, advice: String) {
            self.address = address
            self.subject = subject
            self.advice = advice
        }
    }

    package var id: ID
    /// Its label in the strip.
    package var name: String
    /// If the check throws, a server is unreachable. Anything else is then unknown.
    package var server: Server?
    /// The page that helps, below the URL prefix.
    package var link = "/dependencies"
    /// While one of these is down, this one is unknown rather than a second cause.
    package var needs: [ID] = []
    /// Whether others do its work while it is down, which makes that only a warning.
    package var isRedundant = false
    /// Whether it stays hidden until a check finds that it is used.
    package var isOptional = false
    /// Whether the check only reads the monitor's memory, so that it can run often and needs no confirmation.
    package var isLocal = false
    /// The alert rules whose symptoms a problem of it explains.
    package var explains: Set<String>
    package var rule = DependencyRule.name
    /// Cancelled after `DependencyWatch.timeout`. Its errors must not contain secrets.
    package var check: @Sendable () async throws -> DependencyCondition

    package init(
        _ id: ID,
        _ name: String,
        server: Server? = nil,
        check: @escaping @Sendable () async throws -> DependencyCondition
    ) {
        self.id = id
        self.name = name
        self.server = server
        self.check = check
        explains = server == nil ? [] : Finding.symptoms
    }
}
