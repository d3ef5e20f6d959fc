import CChardCurl
import ChardIO
import Foundation

extension HTTPHandle {
    /// Sets the request and libcurl's options. Redirects, cookies and `.netrc` stay off.
    func setOptions(_ call: HTTPCall) throws(HTTPCall.Failure) {
        curl.set(CURLOPT_URL, url.absoluteString)
        curl.set(CURLOPT_PATH_AS_IS, 1)
        curl.set(CURLOPT_PROTOCOLS_STR, "http,https")
        // One connection for each request, so that none blocks another.
        curl.set(CURLOPT_HTTP_VERSION, CURL_HTTP_VERSION_1_1)
        // Ignores the environment's proxy.
        curl.set(CURLOPT_PROXY, "")
        curl.set(CURLOPT_NOSIGNAL, 1)
        curl.set(CURLOPT_TCP_KEEPALIVE, 1)
        curl.set(CURLOPT_CONNECTTIMEOUT_MS, max(1, Int(call.connectTimeout / .milliseconds(1))))
        // In seconds, so that a changed address is noticed.
        curl.set(CURLOPT_DNS_CACHE_TIMEOUT, 2)
        // If libcurl resolves a name itself, it does not wait for the lookup when the request ends.
        curl.set(CURLOPT_QUICK_EXIT, 1)
        if let socket = call.socket { curl.set(CURLOPT_UNIX_SOCKET_PATH, socket) }
        if let address = call.address {
            curl.set(CURLOPT_CONNECT_TO, [address.contains(":") ? "::[\(address)]:" : "::\(address):"])
        }
        // All encodings that this libcurl supports.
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
        } else if !call.body.isEmpty || !Self.bodiless.contains(call.method) {
            curl.set(CURLOPT_POST, 1)
            curl.note(call.body.withUnsafeBytes { chard_curl_set_body(easy, $0.baseAddress, $0.count) })
        }
        curl.set(CURLOPT_CUSTOMREQUEST, call.method)
    }

    /// Methods that normally have no body, and send no length for an empty one.
    private static let bodiless: Set = ["GET", "DELETE", "OPTIONS", "TRACE"]

    /// The header lines. A name without a value removes a header that libcurl would add.
    private func headers(_ call: HTTPCall) throws(HTTPCall.Failure) -> [String] {
        guard Self.isToken(call.method) else { throw .invalid("\(call.method) is not a valid HTTP method") }
        var lines: [String] = []
        var left: Set = ["accept", "accept-encoding", "content-type", "expect"]
        for (name, value) in call.headers where !["content-length", "transfer-encoding"].contains(name.lowercased()) {
            // A line break would inject another header.
            guard Self.isToken(name), !value.utf8.contains(where: { $0 < 0x20 && $0 != 0x09 || $0 == 0x7F }) else {
                throw .invalid("the header \(name) contains invalid characters")
            }
            lines.append(value.allSatisfy(\.isWhitespace) ? "\(name);" : "\(name): \(value)")
            left.remove(name.lowercased())
        }
        return lines + left.map { "\($0):" }
    }

    /// Whether it is a valid method or header name (RFC 9110 §5.6.2).
    private static func isToken(_ text: String) -> Bool {
        let marks = "!#$%&'*+-.^_`|~".utf8
        return !text.isEmpty
            && text.utf8.allSatisfy { byte in
                (0x30...0x39).contains(byte) || (0x41...0x5A).contains(byte & ~0x20) || marks.contains(byte)
            }
    }
}
