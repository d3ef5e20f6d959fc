import ChardIO

extension ConfigKeys {
    enum Proxy {
        static let url = ConfigKey(
            "url",
            "The proxy's URL, http://user:password@host:port or https://…. Default: none, so requests are direct."
        )
        static let exceptions = ConfigKey(
            "no_proxy",
            "Domains, IP addresses and networks that are reached directly, for example [rabbitmq, .internal, "
                + "10.0.0.0/8]. localhost, 127.0.0.1 and ::1 always are."
        )
        static let all = [url, exceptions, TLS.block]
    }
}

extension HTTPProxy {
    /// Reads the `proxy` section. Returns nil if no proxy is set, or if its URL is invalid.
    static func read(_ reader: SettingsReader) -> HTTPProxy? {
        let keys = ConfigKeys.Proxy.self
        let block = reader.tlsBlock()
        let exceptions = (reader.values(keys.exceptions) ?? []).compactMap { value in
            let exception = Exception(value.text)
            if exception == nil {
                let message = "\(value.quoted) is not a domain, an IP address or a network such as 10.0.0.0/8"
                reader.problem(message, keys.exceptions, at: value)
            }
            return exception
        }

        guard let value = reader.text(keys.url) else { return nil }
        do {
            var proxy = try HTTPProxy(value.text)
            proxy.tls = block.settings
            proxy.exceptions = exceptions
            if proxy.isTLS {
                reader.noteConnection(block.settings)
            } else {
                reader.reject(block, for: value, keys.url, fix: "use https://")
            }
            return proxy
        } catch {
            reader.problem(error.description, keys.url, at: value)
            return nil
        }
    }
}

extension WorkerConfiguration {
    /// For requests to URLs that come from a task's arguments: the shared CA and the proxy, but no client certificate.
    package var anonymousHTTPClient: HTTPClientSettings {
        HTTPClientSettings(tls: sharedTLS.withoutClientCertificate.settings, proxy: proxy)
    }
}
