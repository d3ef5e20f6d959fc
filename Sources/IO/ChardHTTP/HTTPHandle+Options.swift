import CChardCurl
import ChardIO
import Foundation

extension HTTPHandle {
    /// Sets the request and libcurl's options. Redirects, cookies and `.netrc` stay off.
    func setOptions(_ call: HTTPCall) throws(HTTPCall.Failure) {
        curl.set(CURLOPT_URL, url.absoluteString)
        curl.set(CURLOPT_PATH_AS_IS, 1)
        curl.set(CURLOPT_PROTOCOLS_STR, "http,https")
        // HTTP/1.1 uses one connection for each concurrent request, so that none blocks another.
        curl.set(CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1)
        // An empty proxy makes libcurl ignore the one in the environment.
        curl.set(CURLOPT_PROXY, "")
        curl.set(CURLOPT_NOSIGNAL, 1)
        curl.set(CURLOPT_TCP_KEEPALIVE, 1)
        curl.set(CURLOPT_CONNECTTIMEOUT_MS, max(1, Int(call.connectTimeout / .milliseconds(1))))
        // Addresses are cached for only 2 seconds, so that a changed one is noticed.
        curl.set(CURLOPT_DNS_CACHE_TIMEOUT, 2)
        // If libcurl resolves a name itself, it does not wait for the lookup when the request ends.
        curl.set(CURLOPT_QUICK_EXIT, 1)

        if let socket = call.socket { curl.set(CURLOPT_UNIX_SOCKET_PATH, socket) }
        if let address = call.address {
            curl.set(CURLOPT_CONNECT_TO, [address.contains(":") ? "::[\(address)]:" : "::\(address):"])
        }
        // An empty string accepts all encodings that this libcurl supports.
        if call.isUnpacked { curl.set(CURLOPT_ACCEPT_ENCODING, "") }

        setBody(call)
        curl.set(CURLOPT_HTTPHEADER, try headers(call))
        curl.trust(call.tls ?? TLSSettings())
        if let proxy { curl.use(proxy, tunnels: call.address != nil) }
        if let refusal = curl.refusal { throw .invalid(refusal) }
    }

    private func setBody(_ call: HTTPCall) {
        if call.method == "HEAD" {
            curl.set(CURLOPT_NOBODY, 1)
        } else if !call.body.isEmpty || !Self.bodilessMethods.contains(call.method) {
            curl.set(CURLOPT_POST, 1)
            curl.note(call.body.withUnsafeBytes { chard_curl_set_body(easy, $0.baseAddress, $0.count) })
        }
        curl.set(CURLOPT_CUSTOMREQUEST, call.method)
    }

    /// Methods that normally have no body, and send no length for an empty one.
    private static let bodilessMethods: Set = ["GET", "DELETE", "OPTIONS", "TRACE"]

    /// The header lines in libcurl's syntax.
    ///
    /// `Name:` removes a header that libcurl would add, and `Name;` sends one with an empty value.
    private func headers(_ call: HTTPCall) throws(HTTPCall.Failure) -> [String] {
        guard Self.isToken(call.method) else { throw .invalid("\(call.method) is not a valid HTTP method") }

        var lines: [String] = []
        var suppressedDefaults: Set = ["accept", "accept-encoding", "content-type", "expect"]
        for (name, value) in call.headers where !["content-length", "transfer-encoding"].contains(name.lowercased()) {
            // A line break would inject another header.
            guard Self.isToken(name), !value.utf8.contains(where: Self.isControlCharacter) else {
                throw .invalid("the header \(name) contains invalid characters")
            }
            lines.append(value.allSatisfy(\.isWhitespace) ? "\(name);" : "\(name): \(value)")
            suppressedDefaults.remove(name.lowercased())
        }
        return lines + suppressedDefaults.map { "\($0):" }
    }

    /// Whether the byte is an ASCII control character other than a tab.
    private static func isControlCharacter(_ byte: UInt8) -> Bool {
        (byte < 0x20 && byte != UInt8(ascii: "\t")) || byte == 0x7F
    }

    /// Whether the text is a valid method or header name (RFC 9110 §5.6.2).
    private static func isToken(_ text: String) -> Bool { !text.isEmpty && text.utf8.allSatisfy(isTokenCharacter) }

    private static func isTokenCharacter(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "0"..."9", "A"..."Z", "a"..."z": true
        default: "!#$%&'*+-.^_`|~".utf8.contains(byte)
        }
    }
}
