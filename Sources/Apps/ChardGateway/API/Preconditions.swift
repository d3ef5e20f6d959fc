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

    private static func tags(_ name: String, in headers: HTTPHeaders, acceptsWeak: Bool) throws(Problem) -> Tags? {
        guard headers.contains(name: name) else { return nil }
        let tags = headers[canonicalForm: name]
        if tags == ["*"] { return .any }

        // An empty header is invalid, like an empty tag. A quoted tag that is not a number matches no version.
        var versions: [Int] = []
        for tag in tags.isEmpty ? [""] : tags {
            let isWeak = tag.hasPrefix("W/")
            let text = tag.dropFirst(isWeak ? 2 : 0)
            let isQuoted = text.count >= 2 && text.first == "\"" && text.last == "\""
            let version = Int(isQuoted ? text.dropFirst().dropLast() : text)
            guard isQuoted || version != nil else {
                throw Problem(.invalid, "the header \(name) must be * or a list of versions, as in the ETag")
            }
            if let version, acceptsWeak || !isWeak { versions.append(version) }
        }
        return .versions(versions)
    }
}

extension Endpoint {
    /// Rejects a conditional header that the endpoint would ignore. One that only saves a download may be ignored.
    func checkConditions(of head: RequestHead) throws(Problem) {
        let lowercaseBit: UInt8 = 0x20
        for (name, _) in head.headers where name.utf8.starts(with: "if".utf8, by: { $0 | lowercaseBit == $1 }) {
            let lowercased = name.lowercased()
            let mustBeHonoured =
                switch lowercased {
                case "if-match", "if-unmodified-since": true
                case "if-none-match": method != .get
                default: false
                }
            guard mustBeHonoured, !parameters.contains(where: { $0.name.lowercased() == lowercased }) else { continue }
            throw Problem(.invalid, "this endpoint does not support the header \(name); remove it")
        }
    }
}
