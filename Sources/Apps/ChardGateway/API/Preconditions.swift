import NIOHTTP1

/// `If-Match` and `If-None-Match` (RFC 9110, section 13), for a resource whose entity tag is its version.
struct Preconditions: Sendable {
    /// The value of one of the two headers.
    private enum Tags {
        case any
        case versions([Int])

        func contains(_ version: Int?) -> Bool {
            guard let version else { return false }
            switch self {
            case .any: return true
            case .versions(let versions): return versions.contains(version)
            }
        }
    }

    private let match: Tags?
    private let noneMatch: Tags?

    init(_ headers: HTTPHeaders) throws(Problem) {
        match = try Self.tags("If-Match", in: headers, acceptsWeak: false)
        noneMatch = try Self.tags("If-None-Match", in: headers, acceptsWeak: true)
    }

    var isEmpty: Bool { match == nil && noneMatch == nil }

    /// Whether `If-Match` holds. The version is nil if the resource does not exist.
    func matches(_ version: Int?) -> Bool { match?.contains(version) ?? true }

    /// Whether `If-None-Match` fails.
    func excludes(_ version: Int?) -> Bool { noneMatch?.contains(version) ?? false }

    /// Whether both headers allow a change of this version.
    func allowChange(of version: Int?) -> Bool { matches(version) && !excludes(version) }

    private static func tags(_ name: String, in headers: HTTPHeaders, acceptsWeak: Bool) throws(Problem) -> Tags? {
        guard headers.contains(name: name) else { return nil }
        let tags = headers[canonicalForm: name]
        if tags == ["*"] { return .any }

        guard !tags.isEmpty else { throw invalidHeader(name) }

        // A quoted tag that is not a number is valid, but matches no version.
        var versions: [Int] = []
        for tag in tags {
            let isWeak = tag.hasPrefix("W/")
            let text = tag.dropFirst(isWeak ? 2 : 0)
            let isQuoted = text.count >= 2 && text.first == "\"" && text.last == "\""
            let version = Int(isQuoted ? text.dropFirst().dropLast() : text)
            guard isQuoted || version != nil else { throw invalidHeader(name) }
            if let version, acceptsWeak || !isWeak { versions.append(version) }
        }
        return .versions(versions)
    }

    private static func invalidHeader(_ name: String) -> Problem {
        Problem(.invalid, "the header \(name) must be * or a list of versions, as in the ETag")
    }
}

extension Endpoint {
    /// Rejects a conditional header that the endpoint would ignore. One that only saves a download may be ignored.
    func checkConditions(of head: RequestHead) throws(Problem) {
        for (name, _) in head.headers where Self.startsWithIf(name) {
            let lowercased = name.lowercased()
            let isSupported = parameters.contains { $0.name.lowercased() == lowercased }
            if mustHonour(condition: lowercased), !isSupported {
                throw Problem(.invalid, "this endpoint does not support the header \(name); remove it")
            }
        }
    }

    /// Whether a header's name starts with `if` in any case. This saves a lowercased copy of every other name.
    private static func startsWithIf(_ name: String) -> Bool {
        let lowercaseBit: UInt8 = 0x20
        return name.utf8.starts(with: "if".utf8) { byte, letter in (byte | lowercaseBit) == letter }
    }

    /// Whether ignoring the header with this lowercased name could have an effect that the client wants to prevent.
    private func mustHonour(condition name: String) -> Bool {
        switch name {
        case "if-match", "if-unmodified-since": true
        case "if-none-match": method != .get
        default: false
        }
    }
}
