/// How an HTTP client connects to its server.
package struct HTTPClientSettings: Sendable, Hashable {
    /// The settings for https:// URLs.
    package var tls: TLSSettings
    package var proxy: HTTPProxy?

    package init(tls: TLSSettings = TLSSettings(), proxy: HTTPProxy? = nil) {
        self.tls = tls
        self.proxy = proxy
    }
}
