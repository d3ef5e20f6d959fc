/// A range such as `^1`, `~1.2`, `1.2.3`, `1.x`, `>=1.2 <3` or `*`. It includes pre-releases only if it names them.
package struct VersionRange: Sendable, Hashable {
    /// The range as it was written.
    package let text: String
    /// The inclusive lower bound.
    private var lowerBound = SemanticVersion(0, 0, 0)
    /// The exclusive upper bound.
    private var upperBound: SemanticVersion?

    package static let any = VersionRange(text: "*")

    private static let maxTextBytes = 100

    private init(text: String) { self.text = text }

    /// Parses a range. Returns nil if it is invalid or contains no version.
    package init?(_ text: String) {
        self.init(text: text)
        let words = text.split(whereSeparator: \.isWhitespace)
        guard !words.isEmpty, text.utf8.count <= Self.maxTextBytes else { return nil }
        for word in words {
            guard let (low, high) = Self.bounds(word) else { return nil }
            if let low { lowerBound = max(lowerBound, low) }
            if let high { upperBound = upperBound.map { min($0, high) } ?? high }
        }
        if let upperBound, upperBound <= lowerBound { return nil }
    }

    package func contains(_ version: SemanticVersion) -> Bool {
        guard version >= lowerBound else { return false }
        let namesItsPrereleases = !lowerBound.prerelease.isEmpty && version.release == lowerBound.release
        guard version.prerelease.isEmpty || namesItsPrereleases else { return false }
        return upperBound.map { version < $0 } ?? true
    }

    private typealias Bounds = (low: SemanticVersion?, high: SemanticVersion?)

    /// The bounds that one term such as `>=1.2` sets, or nil if it is invalid.
    private static func bounds(_ word: Substring) -> Bounds? {
        let sign = word.prefix { "^~<>=".contains($0) }
        guard let (version, given) = partial(word.dropFirst(sign.count)) else { return nil }
        switch (sign, given) {
        case ("", 0): return (nil, nil)
        case (_, 0): return nil
        case ("^", _): return (version, after(version, parts: caretParts(of: version, given: given)))
        case ("~", _): return (version, after(version, parts: min(given, 2)))
        case ("", _), ("=", _): return (version, after(version, parts: given))
        case (">=", _): return (version, nil)
        case (">", _): return (after(version, parts: given), nil)
        case ("<", _): return (nil, version)
        case ("<=", _): return (nil, after(version, parts: given))
        default: return nil
        }
    }

    /// How many leading parts `^` keeps fixed: those up to the first that is not zero.
    private static func caretParts(of version: SemanticVersion, given: Int) -> Int {
        if version.major > 0 || given == 1 { return 1 }
        return version.minor > 0 || given == 2 ? 2 : 3
    }

    /// The first version that differs in one of the leading `parts`. After `1.2.3-rc.1` that is `1.2.3-rc.1.0`.
    private static func after(_ version: SemanticVersion, parts: Int) -> SemanticVersion {
        switch parts {
        case 1: SemanticVersion(version.major + 1, 0, 0)
        case 2: SemanticVersion(version.major, version.minor + 1, 0)
        default:
            version.prerelease.isEmpty
                ? SemanticVersion(version.major, version.minor, version.patch + 1)
                : SemanticVersion(version.major, version.minor, version.patch, prerelease: version.prerelease + ["0"])
        }
    }

    /// Parses a version that may be incomplete, such as `1`, `1.2`, `1.x` or `*`. Missing parts are 0, and `given`
    /// counts the others.
    private static func partial(_ text: Substring) -> (SemanticVersion, given: Int)? {
        if let whole = SemanticVersion(String(text)) { return (whole, 3) }
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard (1...3).contains(parts.count) else { return nil }

        let wildcards: Set<Substring> = ["x", "X", "*"]
        let fixedParts = parts.prefix { !wildcards.contains($0) }
        guard parts.dropFirst(fixedParts.count).allSatisfy(wildcards.contains) else { return nil }

        var numbers: [Int] = []
        for part in fixedParts {
            guard let number = SemanticVersion.number(part) else { return nil }
            numbers.append(number)
        }
        numbers += [0, 0, 0]
        return (SemanticVersion(numbers[0], numbers[1], numbers[2]), fixedParts.count)
    }
}
