import ChardIO

extension HTTPCall {
    package mutating func use(_ settings: HTTPClientSettings) { (tls, proxy) = (settings.tls, settings.proxy) }

    package func using(_ settings: HTTPClientSettings) -> HTTPCall {
        var call = self
        call.use(settings)
        return call
    }
}
