import ChardIO

extension HTTPCall {
    /// Applies a client's TLS and proxy settings to this call.
    package mutating func use(_ settings: HTTPClientSettings) {
        tls = settings.tls
        proxy = settings.proxy
    }

    /// Returns a copy of this call with a client's TLS and proxy settings.
    package func using(_ settings: HTTPClientSettings) -> HTTPCall {
        var call = self
        call.use(settings)
        return call
    }
}
