import ChardIO

/// What the sections of all outgoing connections share.
extension SettingsReader {
    /// Whether the file or a layer above it sets one of the keys.
    package func setsAny(_ keys: [ConfigKey]) -> Bool { keys.contains(where: has) }

    /// This section's `tls` block.
    ///
    /// - Parameter inherited: Nil for the shared block.
    package func tlsBlock(over inherited: TLSBlock? = nil) -> TLSBlock {
        TLSBlock(
            reading: section(ConfigKeys.TLS.block, known: ConfigKeys.TLS.all),
            over: inherited ?? context.sharedTLS
        )
    }

    /// Adds this section to `WorkerConfiguration.connections`.
    package func noteConnection(_ tls: TLSSettings?, hosts: [String] = []) {
        let connection = ConnectionSecurity(setting: path, tls: tls, hosts: hosts)
        if !context.connections.contains(connection) { context.connections.append(connection) }
    }

    package func noteConnection(_ tls: TLSSettings?, url: String) {
        noteConnection(tls, hosts: (try? URLParts(url))?.host.map { [$0] } ?? [])
    }

    /// Reports a connection's own block as a problem, given that its URL does not use TLS.
    ///
    /// - Parameter url: Nil if no URL is set.
    package func reject(_ block: TLSBlock, for url: Value?, _ key: ConfigKey, fix: String) {
        guard let own = block.ownPath else { return }
        // The block may be meant for another URL: one that is set later, or one that this command replaces.
        guard let url, context.overrides[path(of: key)] == nil else {
            return context.warning("\(own) has no effect, because \(path(of: key)) does not use TLS; \(fix)")
        }
        problem("does not use TLS, but \(own) is set; \(fix), or remove \(own)", key, at: url)
    }

    /// The settings of an HTTP client whose server is set by `key`.
    ///
    /// - Parameters:
    ///   - isTLS: Nil if there is no valid URL.
    ///   - block: Nil for this section's block.
    package func httpClient(
        _ key: ConfigKey,
        isTLS: Bool?,
        host: String? = nil,
        block: TLSBlock? = nil,
        fix: String = "use https://"
    ) -> HTTPClientSettings {
        let block = block ?? tlsBlock()
        if let isTLS { noteConnection(isTLS ? block.settings : nil, hosts: host.map { [$0] } ?? []) }
        if isTLS == false { reject(block, for: value(key), key, fix: fix) }
        return HTTPClientSettings(tls: block.settings, proxy: context.proxy)
    }

    package func httpClient(_ key: ConfigKey, url: String?) -> HTTPClientSettings {
        httpClient(key, isTLS: url?.lowercased().hasPrefix("https://"), host: url.flatMap { try? URLParts($0).host })
    }
}
