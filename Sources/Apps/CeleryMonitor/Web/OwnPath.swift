/// Paths that we may send a browser to: our own and no others, so that no link or form of a stranger leads away.
enum OwnPath {
    /// The path with the prefix in front, when it is one of ours; else the prefix's root.
    ///
    /// - Parameter path: With or without the prefix. Refused: other schemes and hosts (`https:…`, `//host`, `/\host`,
    ///   which browsers read as `//host`), and whatever is not printable ASCII.
    static func safe(_ path: String?, prefix: String) -> String {
        guard let path, path.utf8.count <= 4096, path.hasPrefix("/"), !path.hasPrefix("//"),
            path.utf8.allSatisfy({ (0x21...0x7E).contains($0) && $0 != UInt8(ascii: "\\") })
        else { return "\(prefix)/" }
        let isPrefixed = prefix.isEmpty || path == prefix || path.hasPrefix("\(prefix)/")
        return isPrefixed ? path : prefix + path
    }

    /// Path and query with the prefix in front; nil: it is there, or there is none.
    static func completed(_ path: String?, prefix: String) -> String? {
        guard !prefix.isEmpty, let path, path.hasPrefix("/") else { return nil }
        return isBelow(prefix, path) ? nil : prefix + path
    }

    /// - Parameter path: With or without a query.
    static func isBelow(_ prefix: String, _ path: String) -> Bool {
        path.hasPrefix(prefix) && ["/", "?", nil].contains(path.dropFirst(prefix.count).first)
    }
}
