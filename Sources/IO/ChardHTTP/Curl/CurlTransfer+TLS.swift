import CChardCurl
import ChardIO

extension CurlTransfer {
    /// libcurl has each TLS option twice: for the server and for the proxy.
    private struct Options {
        let version: CURLoption
        let peer: CURLoption
        let host: CURLoption
        let bundle: CURLoption
        let folder: CURLoption
        let certificate: CURLoption
        let key: CURLoption
        let password: CURLoption

        static var server: Options {
            Options(
                version: CURLOPT_SSLVERSION,
                peer: CURLOPT_SSL_VERIFYPEER,
                host: CURLOPT_SSL_VERIFYHOST,
                bundle: CURLOPT_CAINFO,
                folder: CURLOPT_CAPATH,
                certificate: CURLOPT_SSLCERT,
                key: CURLOPT_SSLKEY,
                password: CURLOPT_KEYPASSWD
            )
        }

        static var proxy: Options {
            Options(
                version: CURLOPT_PROXY_SSLVERSION,
                peer: CURLOPT_PROXY_SSL_VERIFYPEER,
                host: CURLOPT_PROXY_SSL_VERIFYHOST,
                bundle: CURLOPT_PROXY_CAINFO,
                folder: CURLOPT_PROXY_CAPATH,
                certificate: CURLOPT_PROXY_SSLCERT,
                key: CURLOPT_PROXY_SSLKEY,
                password: CURLOPT_PROXY_KEYPASSWD
            )
        }
    }

    /// Applies TLS settings to the connection to the server.
    package func trust(_ tls: TLSSettings) {
        // Only the system's large bundle is worth caching. The timeout is in seconds.
        set(CURLOPT_CA_CACHE_TIMEOUT, 60)
        apply(tls, .server)
    }

    /// Sends the request through a proxy.
    ///
    /// - Parameter tunnels: Whether even plain HTTP uses CONNECT, so that the proxy does not resolve the host again.
    func use(_ proxy: HTTPProxy, tunnels: Bool) {
        set(CURLOPT_PROXY, proxy.description)
        // Otherwise libcurl reads `no_proxy` from the environment.
        set(CURLOPT_NOPROXY, "")
        // The proxy's response to CONNECT is not the server's response.
        set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1)
        if tunnels { set(CURLOPT_HTTPPROXYTUNNEL, 1) }
        if let user = proxy.user {
            set(CURLOPT_PROXYUSERNAME, user)
            set(CURLOPT_PROXYPASSWORD, proxy.password ?? "")
        }
        if proxy.isTLS { apply(proxy.tls, .proxy) }
    }

    private func apply(_ tls: TLSSettings, _ options: Options) {
        set(options.version, tls.minimumVersion == .v1_3 ? chard_curl_tls13 : chard_curl_tls12)
        set(options.peer, tls.verifiesPeer ? 1 : 0)
        set(options.host, tls.verifiesPeer && tls.verifiesHostname ? 2 : 0)

        let bundle = tls.authorityPath ?? TLSSettings.environmentBundle
        if let file = bundle ?? SystemAuthorities.file { set(options.bundle, file) }
        // The system's CAs are both in a file and in a folder. `SSL_CERT_FILE` replaces only the file, as in OpenSSL.
        if tls.authorityPath != nil || (bundle == nil && chard_curl_has_authorities()) { set(options.folder, nil) }

        if let path = tls.certificatePath {
            set(options.certificate, path)
            set(options.key, tls.keyPath ?? path)
            // Otherwise OpenSSL asks for the password of a key at the terminal.
            set(options.password, "")
        }

        guard bundle != nil || tls.certificatePath != nil else { return }
        // Each new connection uses the current files. A resumed session would carry over the old certificates.
        if bundle != nil { set(CURLOPT_CA_CACHE_TIMEOUT, 0) }
        set(CURLOPT_SSL_SESSIONID_CACHE, 0)
    }
}
