/// Wildcard patterns: `*` matches any characters, and everything else matches itself.
package enum StarPattern {
    package static func matches(_ text: String, _ pattern: String) -> Bool {
        matches(Array(text.utf8), Array(pattern.utf8))
    }

    /// Backtracks to the last star only.
    package static func matches(_ text: [UInt8], _ pattern: [UInt8]) -> Bool {
        let star = UInt8(ascii: "*")
        var at = 0
        var next = 0
        var back: (text: Int, pattern: Int)?
        while at < text.count {
            if next < pattern.count, pattern[next] == star {
                back = (at, next)
                next += 1
            } else if next < pattern.count, pattern[next] == text[at] {
                at += 1
                next += 1
            } else if let last = back {
                back = (last.text + 1, last.pattern)
                at = last.text + 1
                next = last.pattern + 1
            } else {
                return false
            }
        }
        return pattern[next...].allSatisfy { $0 == star }
    }
}
