/// How the names of a task's properties are written in its messages.
public enum ParameterStyle: Sendable, Hashable {
    /// Names are written as in Swift, or as in the task's `CodingKeys`.
    case unchanged
    /// Names are written as in Python: `tenantID` is `tenant_id`, and `imageURLs` is `image_urls`. Nested values keep
    /// their names.
    case snakeCase

    /// The name in messages of the property with this name.
    @inline(__always)
    package func parameter(_ property: String) -> String {
        self == .unchanged ? property : Self.snakeCased(property)
    }

    /// The bit in which a lowercase ASCII letter differs from its capital.
    private static var lowercaseBit: UInt8 { 0x20 }

    private static func snakeCased(_ name: String) -> String {
        let letters = Array(name.utf8)
        var result: [UInt8] = []
        for (index, letter) in letters.enumerated() {
            if startsWord(letters, at: index) { result.append(UInt8(ascii: "_")) }
            result.append(isUpper(letter) ? letter | lowercaseBit : letter)
        }
        return String(decoding: result, as: UTF8.self)
    }

    private static func startsWord(_ letters: [UInt8], at index: Int) -> Bool {
        guard index > 0, isUpper(letters[index]), letters[index - 1] != UInt8(ascii: "_") else { return false }
        guard isUpper(letters[index - 1]) else { return true }
        // The last capital of an acronym starts the next word, unless only a plural's "s" follows.
        let rest = letters[(index + 1)...].prefix(while: isLower)
        return !rest.isEmpty && !rest.elementsEqual("s".utf8)
    }

    private static func isUpper(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") }
    private static func isLower(_ byte: UInt8) -> Bool { byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z") }
}
