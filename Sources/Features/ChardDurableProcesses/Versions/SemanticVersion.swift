/// A version by semver.org 2.0.0, without build metadata, because two definitions must not differ only in that.
package struct SemanticVersion: Sendable, Hashable {
    private static let maxBytes = 64
    private static let maxDigits = 9

    package var major: Int
    package var minor: Int
    package var patch: Int
    /// The identifiers after the hyphen, such as `rc` and `1` in `2.0.0-rc.1`. A release has none.
    package var prerelease: [String]

    package init(_ major: Int, _ minor: Int, _ patch: Int, prerelease: [String] = []) {
        self.major = major
        self.minor = minor
        self.patch = patch
        self.prerelease = prerelease
    }

    /// Reads `2.1.0` or `2.1.0-rc.1`. Returns nil for anything else.
    package init?(_ text: String) {
        let parts = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let numbers = parts[0].split(separator: ".", omittingEmptySubsequences: false).map(Self.number)
        guard text.utf8.count <= Self.maxBytes, numbers.count == 3 else { return nil }
        guard let major = numbers[0], let minor = numbers[1], let patch = numbers[2] else { return nil }

        var prerelease: [String] = []
        if parts.count == 2 {
            prerelease = parts[1].split(separator: ".", omittingEmptySubsequences: false).map(String.init)
            guard prerelease.allSatisfy(Self.isIdentifier) else { return nil }
        }
        self.init(major, minor, patch, prerelease: prerelease)
    }

    /// Reads a number without a sign or a leading zero.
    static func number(_ text: Substring) -> Int? {
        let isAllDigits = text.unicodeScalars.allSatisfy { ("0"..."9").contains($0) }
        guard isAllDigits, (1...maxDigits).contains(text.utf8.count) else { return nil }
        return text.utf8.count > 1 && text.hasPrefix("0") ? nil : Int(text)
    }

    private static func isIdentifier(_ text: String) -> Bool {
        guard !text.isEmpty else { return false }
        return text.unicodeScalars.allSatisfy { scalar in
            switch scalar {
            case "0"..."9", "A"..."Z", "a"..."z", "-": true
            default: false
            }
        }
    }

    /// The three numbers, which order releases.
    var release: (Int, Int, Int) { (major, minor, patch) }
}

extension SemanticVersion: Comparable, CustomStringConvertible {
    /// Orders versions by rule 11 of semver.org: a pre-release comes before its release, and numbers before words.
    package static func < (left: SemanticVersion, right: SemanticVersion) -> Bool {
        guard left.release == right.release else { return left.release < right.release }
        if left.prerelease.isEmpty || right.prerelease.isEmpty {
            return !left.prerelease.isEmpty && right.prerelease.isEmpty
        }
        for (leftPart, rightPart) in zip(left.prerelease, right.prerelease) where leftPart != rightPart {
            switch (Int(leftPart), Int(rightPart)) {
            case (let leftNumber?, let rightNumber?): return leftNumber < rightNumber
            case (nil, nil): return leftPart < rightPart
            case (.some, nil): return true
            case (nil, .some): return false
            }
        }
        return left.prerelease.count < right.prerelease.count
    }

    package var description: String {
        "\(major).\(minor).\(patch)" + (prerelease.isEmpty ? "" : "-" + prerelease.joined(separator: "."))
    }
}
