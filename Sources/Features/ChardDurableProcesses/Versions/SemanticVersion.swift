/// A version by semver.org 2.0.0, without build metadata, because two definitions must not differ only in that.
package struct SemanticVersion: Sendable, Hashable {
    package var major: Int
    package var minor: Int
    package var patch: Int
    /// `rc.1` of `2.0.0-rc.1`; empty for a release.
    package var prerelease: [String]

    package init(_ major: Int, _ minor: Int, _ patch: Int, prerelease: [String] = []) {
        self.major = major
        self.minor = minor
        self.patch = patch
        self.prerelease = prerelease
    }

    /// Reads `2.1.0` or `2.1.0-rc.1`; nil for anything else.
    package init?(_ text: String) {
        let parts = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let numbers = parts[0].split(separator: ".", omittingEmptySubsequences: false).map(Self.number)
        guard text.utf8.count <= 64, numbers.count == 3, let major = numbers[0], let minor = numbers[1],
            let patch = numbers[2]
        else { return nil }
        var prerelease: [String] = []
        if parts.count == 2 {
            prerelease = parts[1].split(separator: ".", omittingEmptySubsequences: false).map(String.init)
            guard prerelease.allSatisfy(Self.isIdentifier) else { return nil }
        }
        self.init(major, minor, patch, prerelease: prerelease)
    }

    /// A number without a leading zero.
    static func number(_ text: Substring) -> Int? {
        guard !text.isEmpty, text.utf8.count <= 9, text.utf8.allSatisfy({ (48...57).contains($0) }) else { return nil }
        return text.utf8.count > 1 && text.hasPrefix("0") ? nil : Int(text)
    }

    private static func isIdentifier(_ text: String) -> Bool {
        !text.isEmpty
            && text.utf8.allSatisfy {
                (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 45
            }
    }

    /// The three numbers, which order releases.
    var release: (Int, Int, Int) { (major, minor, patch) }
}

extension SemanticVersion: Comparable, CustomStringConvertible {
    /// By rule 11 of semver.org: a pre-release comes before its release, numbers before words.
    package static func < (left: SemanticVersion, right: SemanticVersion) -> Bool {
        guard left.release == right.release else { return left.release < right.release }
        if left.prerelease.isEmpty || right.prerelease.isEmpty {
            return !left.prerelease.isEmpty && right.prerelease.isEmpty
        }
        for (one, other) in zip(left.prerelease, right.prerelease) where one != other {
            switch (Int(one), Int(other)) {
            case (let one?, let other?): return one < other
            case (nil, nil): return one < other
            case (let one, _): return one != nil
            }
        }
        return left.prerelease.count < right.prerelease.count
    }

    package var description: String {
        "\(major).\(minor).\(patch)" + (prerelease.isEmpty ? "" : "-" + prerelease.joined(separator: "."))
    }
}
