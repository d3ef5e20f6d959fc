import ChardConsul
import ChardHTTP
import ChardSettings

extension ConsulSettings {
    /// Makes a client for Consul's agent. Returns nil if none is configured.
    ///
    /// - Throws: `ServiceError` if the token file or a certificate cannot be read.
    package func client() throws(ServiceError) -> ConsulClient? {
        guard let url else { return nil }
        return try ConsulClient(
            url,
            token: try readToken(),
            datacenter: datacenter,
            tls: tls,
            proxy: proxy,
            timeout: timeout
        )
    }

    private func readToken() throws(ServiceError) -> String? {
        guard let tokenFile else { return token }
        guard let text = try? SettingsFile.contents(of: tokenFile) else {
            throw ServiceError(
                code: .unauthorized,
                attempt: "reading Consul's token from \(tokenFile)",
                reason: "the file is not readable; check its path and permissions"
            )
        }
        return text.trimmed
    }
}
