/// Wildcard patterns: `*` matches any characters, and everything else matches itself.
package enum StarPattern {
    package static func matches(_ text: String, _ pattern: String) -> Bool {
        matches(Array(text.utf8), Array(pattern.utf8))
    }

    /// Matches UTF-8 bytes. After a mismatch it backtracks only to the last star, so the time is never exponential.
    package static func matches(_ text: [UInt8], _ pattern: [UInt8]) -> Bool {
        let star = UInt8(ascii: "*")
        var textIndex = 0
        var patternIndex = 0
        // The position of the last star, and where in the text its match ends.
        var lastStar: (text: Int, pattern: Int)?
        while textIndex < text.count {
            if patternIndex < pattern.count, pattern[patternIndex] == star {
                lastStar = (textIndex, patternIndex)
                patternIndex += 1
            } else if patternIndex < pattern.count, pattern[patternIndex] == text[textIndex] {
                textIndex += 1
                patternIndex += 1
            } else if let last = lastStar {
                lastStar = (last.text + 1, last.pattern)
                textIndex = last.text + 1
                patternIndex = last.pattern + 1
            } else {
                return false
            }
        }
        return pattern[patternIndex...].allSatisfy { $0 == star }
    }
}
