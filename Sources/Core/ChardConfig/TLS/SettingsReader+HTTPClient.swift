import ChardIO

/// Reading the settings of an HTTP client.
///
/// As with every other setting, reading also validates: the connection is added to `WorkerConfiguration.connections`,
/// and a `tls` block for a plain URL is reported.
extension SettingsReader {
    /// Reads the settings of an HTTP client for an `http://` or `https://` URL.
    ///
    /// - Parameters:
    ///   - key: The URL's setting.
    ///   - url: The URL, or nil if it is missing or invalid.
    package func httpClient(_ key: ConfigKey, url: String?) -> HTTPClientSettings {
        let isTLS = url?.lowercased().hasPrefix("https://")
        let host = url.flatMap { try? URLParts($0).host }
        return httpClient(key, isTLS: isTLS, host: host)
    }

    /// Reads the settings of an HTTP client for a URL that the caller has parsed.
    ///
    /// - Parameters:
    ///   - key: The URL's setting.
    ///   - isTLS: Whether the URL uses TLS, or nil if it is missing or invalid.
    ///   - block: The `tls` block to use, or nil for this section's.
    ///   - fix: How to make the URL use TLS.
    package func httpClient(
        _ key: ConfigKey,
        isTLS: Bool?,
        host: String? = nil,
        block: TLSBlock? = nil,
        fix: String = "use https://"
    ) -> HTTPClientSettings {
        let block = block ?? tlsBlock()
        if let isTLS {
            noteConnection(isTLS ? block.settings : nil, hosts: host.map { [$0] } ?? [])
            if !isTLS { reject(block, for: value(key), key, fix: fix) }
        }
        return HTTPClientSettings(tls: block.settings, proxy: context.proxy)
    }
}
