import ChardIO

/// Reading the settings that the sections of all outgoing connections share.
extension SettingsReader {
    /// Whether the file or a layer above it sets one of the keys.
    package func setsAny(_ keys: [ConfigKey]) -> Bool { keys.contains(where: has) }

    /// Reads this section's `tls` block.
    ///
    /// - Parameter inherited: The block whose settings it overrides, or nil for the shared block.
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

    /// Reports a problem if a connection has its own `tls` block. Call it when the connection's URL does not use TLS.
    ///
    /// - Parameter url: The URL, or nil if none is set.
    package func reject(_ block: TLSBlock, for url: Value?, _ key: ConfigKey, fix: String) {
        guard let blockPath = block.ownPath else { return }
        // The block may be meant for another URL: one that is set later, or one that this command replaces.
        guard let url, context.overrides[path(of: key)] == nil else {
            return context.warning("\(blockPath) has no effect, because \(path(of: key)) does not use TLS; \(fix)")
        }
        problem("does not use TLS, but \(blockPath) is set; \(fix), or remove \(blockPath)", key, at: url)
    }

    /// The settings of an HTTP client whose server is set by `key`.
    ///
    /// - Parameters:
    ///   - isTLS: Whether the URL uses TLS, or nil if there is no valid URL.
    ///   - block: The `tls` block to use, or nil for this section's.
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
        let isTLS = url?.lowercased().hasPrefix("https://")
        let host = url.flatMap { try? URLParts($0).host }
        return httpClient(key, isTLS: isTLS, host: host)
    }
}
