import CChardLibpq
import ChardIO

/// The URL parameters that Chard passes on to libpq.
extension PostgresURL {
    /// The keywords of the installed libpq.
    private static let keywords: Set<String> = {
        guard let first = PQconninfoParse("", nil) else { return [] }
        defer { PQconninfoFree(first) }
        var keywords: Set<String> = []
        var option = first
        while let keyword = option.pointee.keyword {
            keywords.insert(String(cString: keyword))
            option += 1
        }
        return keywords
    }()

    /// Applies one parameter of the URL.
    ///
    /// - Throws: For a parameter that would have no effect, because it may be a misspelt demand for encryption.
    mutating func takeParameter(_ name: String, _ value: String, of url: String) throws(ConnectionURLError) {
        func rejection(_ reason: String) -> ConnectionURLError { ConnectionURLError(url: url, reason: reason) }
        guard !value.utf8.contains(0) else { throw rejection("a PostgreSQL URL cannot contain %00") }
        switch (name, value.lowercased()) {
        case ("ssl", "true"), ("requiressl", "1"):
            // These are libpq's older spellings of `sslmode=require`.
            if chosenSSLMode?.isEncrypted != true { sslMode = .require }
        case ("ssl", _), ("requiressl", _): throw rejection("use sslmode instead of \(name)")
        case ("client_encoding", "utf8"), ("client_encoding", "utf-8"): break
        case ("client_encoding", _), ("replication", _): throw rejection("\(name) cannot be changed; remove it")
        case ("connect_timeout", _):
            // Chard applies this timeout itself, because libpq ignores it for non-blocking connections.
            guard let seconds = Int(value), (1...3600).contains(seconds) else {
                throw rejection("connect_timeout must be a number of seconds from 1 to 3600")
            }
            connectTimeout = .seconds(seconds)
        default:
            guard Self.keywords.contains(name) else {
                throw rejection("libpq has no parameter \"\(name.prefix(40))\"; correct or remove it")
            }
            parameters[name] = value
        }
    }
}
