/// A URL that names several servers: `scheme://user:password@a:1,b:2/path?query`, or as Celery writes it
/// (`SentinelBackend` in `celery/backends/redis.py`), `scheme://user:password@a:1;scheme://b:2/path?query`.
///
/// User, password and path may stand in any of the parts; the first counts.
package struct URLList {
    package let hosts: [(host: String?, port: Int?)]
    package let user: String?
    package let password: String?
    package let path: String
    package var query: [(name: String, value: String)]

    package init(_ text: String, scheme: String) throws(ConnectionURLError) {
        var parts: [URLParts] = []
        let split = ConnectionURLError.splitLogin(in: text, at: "; ")
        do throws(ConnectionURLError) {
            for piece in text.split(whereSeparator: { $0 == ";" || $0.isWhitespace }) {
                parts += try Self.servers(in: piece, scheme, of: text)
            }
        } catch {
            throw split ?? error
        }
        // Digits before the separator pass as a port, and the rest of the password as a user name.
        if let split, parts.allSatisfy({ $0.password == nil }) { throw split }
        hosts = parts.map { ($0.host, $0.port) }
        user = parts.lazy.compactMap(\.user).first
        password = parts.lazy.compactMap(\.password).first
        path = parts.lazy.map(\.path).first { !$0.isEmpty } ?? ""
        query = parts.flatMap(\.query)
    }

    /// One URL for each server of a piece between two `;`.
    private static func servers(
        in piece: Substring,
        _ scheme: String,
        of text: String
    ) throws(ConnectionURLError) -> [URLParts] {
        let mark = piece.firstRange(of: "://")
        if let mark, piece[..<mark.lowerBound].lowercased() != scheme {
            throw ConnectionURLError(url: text, reason: "all servers in one URL must use \(scheme)://")
        }
        let rest = piece[(mark?.upperBound ?? piece.startIndex)...]
        let authority = rest.prefix { !"/?#".contains($0) }
        let hosts = authority.lastIndex(of: "@").map { authority.index(after: $0) } ?? authority.startIndex
        var parts: [URLParts] = []
        for (number, host) in authority[hosts...].split(separator: ",", omittingEmptySubsequences: false).enumerated() {
            let user = number == 0 ? authority[..<hosts] : ""
            parts.append(try URLParts("\(scheme)://\(user)\(host)\(number == 0 ? rest[authority.endIndex...] : "")"))
        }
        return parts
    }
}
