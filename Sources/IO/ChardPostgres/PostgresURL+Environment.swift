import ChardIO

extension PostgresURL {
    /// PostgreSQL silently cuts longer names, which could give two environments the same database.
    private static let maxNameBytes = 63

    /// Reads a URL, and replaces its database with that of an environment.
    ///
    /// - Parameter rename: Derives the environment's database from the configured one. Without an environment, it
    ///   returns its argument.
    package init(_ text: String, database rename: (String) -> String) throws(ConnectionURLError) {
        try self.init(text)
        // Without a database, libpq connects to the one that is named like the user.
        let configured = database ?? user ?? ""
        let derived = rename(configured)
        guard derived != configured else { return }
        guard !configured.isEmpty else {
            throw ConnectionURLError(url: text, reason: "the environment needs a database name; add one to the URL")
        }
        guard derived.utf8.count <= Self.maxNameBytes else {
            throw ConnectionURLError(
                url: text,
                reason:
                    "the environment's database \(derived) is longer than \(Self.maxNameBytes) bytes; shorten its name"
            )
        }
        database = derived
    }
}
