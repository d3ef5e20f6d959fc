import Foundation

/// The status and headers of a response.
struct HTTPHead: Sendable {
    private(set) var status = 0
    private(set) var reason = ""
    private var headers: [(name: String, value: String)] = []

    /// The standard reason phrases, for servers that omit them (RFC 9110 §15).
    private static let reasons = [
        400: "Bad Request",
        401: "Unauthorized",
        403: "Forbidden",
        404: "Not Found",
        405: "Method Not Allowed",
        409: "Conflict",
        413: "Content Too Large",
        422: "Unprocessable Content",
        429: "Too Many Requests",
        500: "Internal Server Error",
        502: "Bad Gateway",
        503: "Service Unavailable",
        504: "Gateway Timeout",
    ]

    /// The first header with that name, ignoring case.
    func header(_ name: String) -> String? {
        let name = name.lowercased()
        return headers.first { $0.name == name }?.value
    }

    /// Parses the next line.
    ///
    /// - Returns: Whether the head is complete. An informational (1xx) head never is.
    mutating func add(_ line: some Collection<UInt8>) -> Bool {
        var text = Substring(String(decoding: line, as: UTF8.self))
        while text.last?.isNewline == true { text.removeLast() }
        if text.isEmpty { return status >= 200 }

        if text.hasPrefix("HTTP/") {
            let parts = text.split(separator: " ", maxSplits: 2)
            // A new status line discards an earlier informational head.
            self = HTTPHead()
            status = parts.count > 1 ? Int(parts[1]) ?? 0 : 0
            reason = parts.count > 2 ? String(parts[2]) : Self.reasons[status] ?? ""
        } else if let colon = text.utf8.firstIndex(of: UInt8(ascii: ":")) {
            let value = Substring(text.utf8[colon...].dropFirst())
            headers.append((text[..<colon].lowercased(), value.trimmingCharacters(in: .whitespaces)))
        }
        return false
    }
}
