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

    /// Objects to a connection's own `tls` block. Call it when the connection's URL does not use TLS.
    ///
    /// The block is an error if it contradicts a URL in the settings. It only causes a warning if it may be meant for
    /// another URL: one that is set later, or one that this command replaces.
    ///
    /// - Parameters:
    ///   - url: The URL, or nil if none is set.
    ///   - key: The URL's setting.
    ///   - fix: How to make the URL use TLS.
    package func reject(_ block: TLSBlock, for url: Value?, _ key: ConfigKey, fix: String) {
        guard let blockPath = block.ownPath else { return }
        let urlPath = path(of: key)
        let isOverridden = context.overrides[urlPath] != nil

        if let url, !isOverridden {
            problem("does not use TLS, but \(blockPath) is set; \(fix), or remove \(blockPath)", key, at: url)
        } else {
            context.warning("\(blockPath) has no effect, because \(urlPath) does not use TLS; \(fix)")
        }
    }
}
