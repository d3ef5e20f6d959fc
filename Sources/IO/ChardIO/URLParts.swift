/// The parts of `scheme://user:password@host:port/path?query`, read as kombu reads them (`kombu/utils/url.py`
/// url_to_parts).
///
/// User, password, host and path are percent-decoded; the path has lost its first slash. A query key that occurs twice
/// keeps its last value. A fragment is dropped.
package struct URLParts {
    package var scheme: String
    package var user: String?
    package var password: String?
    package var host: String?
    package var port: Int?
    package var path: String
    package var query: [(name: String, value: String)]

    package init(_ text: String) throws(ConnectionURLError) {
        func wrong(_ reason: String) -> ConnectionURLError { ConnectionURLError(url: text, reason: reason) }

        // No delimiter can be part of a larger `Character` once all of the text is ASCII.
        let ascii = text.replacingScalars { $0.isASCII ? nil : Self.encode(String($0)) }
        guard let mark = ascii.firstRange(of: "://"), mark.lowerBound > ascii.startIndex else {
            throw wrong("not a URL; use scheme://user:password@host:port/path")
        }
        scheme = ascii[..<mark.lowerBound].lowercased()
        let beforeFragment = ascii[mark.upperBound...].prefix { $0 != "#" }
        let beforeQuery = beforeFragment.prefix { $0 != "?" }
        let authority = beforeQuery.prefix { $0 != "/" }

        if let early = Self.earlyEnd(of: authority, in: ascii) { throw wrong(early) }
        path = try Self.decode(beforeQuery[authority.endIndex...].dropFirst(), of: text)
        query = try Self.queryItems(beforeFragment[beforeQuery.endIndex...].dropFirst(), of: text)

        let hostAndPort: Substring
        var isVariable = false
        if let at = authority.lastIndex(of: "@") {
            let pair = authority[..<at].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            user = try pair.first.map { piece throws(ConnectionURLError) in try Self.decode(piece, of: text) }
            password = pair.count > 1 ? try Self.decode(pair[1], of: text) : nil
            isVariable = pair.contains { $0.hasPrefix("${") && $0.hasSuffix("}") }
            hostAndPort = authority[authority.index(after: at)...]
        } else {
            hostAndPort = authority
        }
        if isVariable || hostAndPort.contains("$") {
            throw wrong("variables are not expanded in URLs; set the whole URL in an environment variable")
        }
        do throws(ConnectionURLError) {
            (host, port) = try Self.hostAndPort(hostAndPort, of: text)
        } catch {
            throw Self.earlyEnd(of: authority, in: ascii, isCertain: true).map(wrong) ?? error
        }
        if user?.isEmpty == true { user = nil }
        if password?.isEmpty == true { password = nil }
    }

    /// The URL as text with a password replaced by `**`, whether or not the URL can be read.
    static func masked(_ url: String) -> String {
        func string(_ bytes: ArraySlice<UInt8>) -> String { String(decoding: bytes, as: UTF8.self) }
        func start(of bytes: ArraySlice<UInt8>, before delimiters: String) -> ArraySlice<UInt8> {
            bytes.prefix { !delimiters.utf8.contains($0) }
        }

        var text = ArraySlice(url.utf8)
        // A parameter, or libpq's `host=… password=…`, which is not a URL.
        if let name = text.firstRange(of: Array("password=".utf8)) {
            text = text[..<name.upperBound] + Array("**".utf8)
        }
        guard let mark = text.firstRange(of: Array("://".utf8)) else {
            return text.contains(UInt8(ascii: "@")) ? "**" : string(text)
        }
        let rest = text[mark.upperBound...]
        guard let at = rest.lastIndex(of: UInt8(ascii: "@")) else {
            // Something other than a port after the colon may be the password of a URL that was cut short.
            let host = start(of: rest, before: ":/?#[")
            let port = start(of: rest[host.endIndex...].dropFirst(), before: "/?#,; ")
            let isSecret = rest[host.endIndex...].first == UInt8(ascii: ":") && !string(port).allSatisfy(\.isNumber)
            return isSecret ? string(text[..<host.endIndex]) + ":**" : string(start(of: text, before: "?"))
        }
        let user = start(of: rest[..<at], before: ":")
        let secret = user.endIndex < at ? ":**" : ""
        return string(text[..<user.endIndex]) + secret + string(start(of: rest[at...], before: "?"))
    }

    /// How to write the `/`, `?` or `#` with which a user name or password seems to end before its `@`; nil when none does.
    ///
    /// - Parameter isCertain: What stands before it is no host with a port.
    private static func earlyEnd(of authority: Substring, in url: String, isCertain: Bool = false) -> String? {
        let rest = url[authority.endIndex...]
        guard let mark = rest.first, let at = rest.firstIndex(of: "@") else { return nil }
        let between = rest[..<at]
        let isInside = isCertain || !authority.contains("@")
        func advice(_ mark: String, _ code: String) -> String {
            "\"\(mark)\" inside the user name or password must be written \(code)"
        }
        if between.contains("#") { return advice("#", "%23") }
        if mark == "/", isInside, !between.contains("?") { return advice("/", "%2F") }
        if mark == "?", isInside, isCertain || !between.contains("=") { return advice("?", "%3F") }
        return nil
    }

    private static func hostAndPort(_ text: Substring, of url: String) throws(ConnectionURLError) -> (String?, Int?) {
        func wrong(_ reason: String) -> ConnectionURLError { ConnectionURLError(url: url, reason: reason) }

        var host = text
        var portText: Substring?
        if text.first == "[" {
            guard let close = text.firstIndex(of: "]") else { throw wrong("the IPv6 address has no closing \"]\"") }
            host = text[text.index(after: text.startIndex)..<close]
            let after = text[text.index(after: close)...]
            guard after.isEmpty || after.first == ":" else { throw wrong("only :port may follow the IPv6 address") }
            portText = after.isEmpty ? nil : after.dropFirst()
        } else if let colon = text.lastIndex(of: ":") {
            guard text.firstIndex(of: ":") == colon else {
                throw wrong("more than one \":\" in the host; write an IPv6 address in [brackets]")
            }
            host = text[..<colon]
            portText = text[text.index(after: colon)...]
        }
        var port: Int?
        if let portText, !portText.isEmpty {
            guard portText.allSatisfy(\.isASCII), let number = Int(portText), (1...65535).contains(number) else {
                throw wrong("the port must be a number from 1 to 65535")
            }
            port = number
        }
        let decoded = try decode(host, of: url)
        return (decoded.isEmpty ? nil : decoded, port)
    }

    private static func queryItems(
        _ text: Substring,
        of url: String
    ) throws(ConnectionURLError) -> [(name: String, value: String)] {
        var items: [(name: String, value: String)] = []
        for piece in text.split(separator: "&") {
            let pair = piece.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = pair.first, !name.isEmpty else { continue }
            let decodedName = try decode(name, of: url)
            let value = pair.count > 1 ? try decode(pair[1], of: url) : ""
            items.removeAll { $0.name == decodedName }
            items.append((decodedName, value))
        }
        return items
    }

    private static func decode(_ text: Substring, of url: String) throws(ConnectionURLError) -> String {
        guard text.utf8.contains(UInt8(ascii: "%")) else { return String(text) }
        var bytes: [UInt8] = []
        var rest = text.utf8[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            let digits = rest.prefix(2)
            guard digits.count == 2, digits.allSatisfy({ Character(Unicode.Scalar($0)).isHexDigit }),
                let value = UInt8(Substring(digits), radix: 16)
            else {
                throw ConnectionURLError(
                    url: url,
                    reason: "\"%\" must be followed by two hexadecimal digits (%25 is \"%\")"
                )
            }
            bytes.append(value)
            rest = rest.dropFirst(2)
        }
        guard let decoded = String(validating: bytes, as: UTF8.self) else {
            throw ConnectionURLError(url: url, reason: "a percent-encoded part is not UTF-8")
        }
        return decoded
    }

    /// Percent-encodes everything but unreserved characters and those in `keeping` (RFC 3986 §2.3).
    package static func encode(_ text: String, keeping: String = "") -> String {
        text.replacingScalars { scalar in
            switch scalar {
            case "a"..."z", "A"..."Z", "0"..."9", "-", ".", "_", "~": return nil
            case _ where keeping.unicodeScalars.contains(scalar): return nil
            default: return scalar.utf8.map { ($0 < 16 ? "%0" : "%") + String($0, radix: 16, uppercase: true) }.joined()
            }
        }
    }

    package static func bracketed(_ host: String) -> String { host.contains(":") ? "[\(host)]" : host }
}
