import ChardIO

/// How an HTTP client connects to its server.
package struct HTTPClientSettings: Sendable, Hashable {
    /// Applies to https:// URLs.
    package var tls: TLSSettings
    package var proxy: HTTPProxy?

    package init(tls: TLSSettings = TLSSettings(), proxy: HTTPProxy? = nil) {
        self.tls = tls
        self.proxy = proxy
    }
}

extension HTTPCall {
    package mutating func use(_ settings: HTTPClientSettings) { (tls, proxy) = (settings.tls, settings.proxy) }

    package func using(_ settings: HTTPClientSettings) -> HTTPCall {
        var call = self
        call.use(settings)
        return call
    }
}
