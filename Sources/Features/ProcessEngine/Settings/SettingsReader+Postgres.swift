import CeleryWorker
import ChardIO
import ChardPostgres

extension SettingsReader {
    /// A database URL with the environment and the `tls` block applied. Returns nil, and records a problem, if the URL
    /// is invalid.
    package func postgresURL(_ value: Value, _ key: ConfigKey, tls block: TLSBlock) -> PostgresURL? {
        do {
            let url = try PostgresURL(value.text, in: context.deployment, tls: block)
            if url.tls == nil { reject(block, for: value, key, fix: Self.postgresFix) }
            if !url.isUnixSocket { noteConnection(url.tls, hosts: [url.host]) }
            return url
        } catch {
            problem(error.description, key, at: value)
            return nil
        }
    }

    private static let postgresFix = "use a TCP host with sslmode=verify-full"
}

extension PostgresURL {
    /// Parses a URL, with the environment's defaults for databases and the `tls` block if it is set.
    package init(_ text: String, in environment: DeploymentEnvironment, tls block: TLSBlock) throws(ConnectionURLError)
    {
        try self.init(text, database: environment.database)
        if block.isSet { use(block.settings) }
    }
}
