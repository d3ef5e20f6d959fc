/// Something that tasks need, and how to check it.
///
/// A new kind is one file in the monitor's Dependencies/Kinds and one line in `Dependencies.all`, or is in
/// ChardCLI/DependencyChecks. It then appears on the Overview, in alerts, in `/metrics` and in the API.
package struct Dependency: Sendable {
    /// Identifies a dependency. It must not change between releases, because metrics, alerts and the API use it.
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
        /// The address to show, without credentials.
        package var address: String
        /// The subject of a sentence, such as "The broker".
        package var subject: String
        /// What an operator should do if the server does not respond.
        package var advice: String

        package init(address: String, subject: String, advice: String) {
            self.address = address
            self.subject = subject
            self.advice = advice
        }
    }

    package var id: ID
    /// The label in the strip of dependencies on the Overview.
    package var name: String
    /// The server behind the dependency. If the check throws, a dependency with a server is unreachable, and one
    /// without is unknown.
    package var server: Server?
    /// The path of the page with details, below the URL prefix.
    package var link = "/dependencies"
    /// While one of these is down, this one is unknown rather than a second cause.
    package var needs: [ID] = []
    /// Whether others do its work while it is down, which makes that only a warning.
    package var isRedundant = false
    /// Whether it stays hidden until a check finds that it is used.
    package var isOptional = false
    /// Whether the check only reads the monitor's memory, so that it can run often and needs no confirmation.
    package var isLocal = false
    /// The alert rules whose alerts are symptoms of a problem with this dependency.
    package var explains: Set<String>
    /// The name of the alert rule that reports its problems.
    package var rule = DependencyRule.name
    /// Checks the dependency. The call is cancelled after `DependencyWatch.timeout`, and its errors must not contain
    /// secrets.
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
