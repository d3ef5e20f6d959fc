import CeleryProtocol

/// Reads the JSON of a store's answer from front to back, without a tree in between: vectors are big.
///
/// The caller says what it expects; anything else throws ``JSONInputError``. At most 64 levels deep.
package struct JSONInput {
    private static let maxDepth = 64

    var scanner: JSONScanner
    private var depth = 0

    /// Models write line breaks into strings without escaping them, so the scanner is not strict.
    package init(_ bytes: [UInt8]) {
        scanner = JSONScanner(bytes, range: bytes.indices, maxDepth: Self.maxDepth, isStrict: false)
    }

    var bytes: [UInt8] { scanner.bytes }
    var position: Int { scanner.position }

    /// Calls `body` for each member; it must read the value, or skip it. Keys that occur twice are given twice.
    package mutating func object(_ body: (String, inout JSONInput) throws -> Void) throws {
        try elements(between: UInt8(ascii: "{"), and: UInt8(ascii: "}")) { input in
            let key = try input.string()
            try input.expect(UInt8(ascii: ":"))
            try body(key, &input)
        }
    }

    /// Calls `body` for each element; it must read the value, or skip it.
    package mutating func array(_ body: (inout JSONInput) throws -> Void) throws {
        try elements(between: UInt8(ascii: "["), and: UInt8(ascii: "]"), body)
    }

    /// Goes past any value.
    package mutating func skip() throws {
        scanner.skipSpace()
        do {
            try scanner.skipValue(depth: depth)
        } catch {
            throw JSONInputError(offset: error.offset, expected: "a valid value")
        }
    }

    /// The first byte of the next token, or 0 at the end.
    mutating func peek() -> UInt8 {
        scanner.skipSpace()
        return scanner.byte
    }

    mutating func expectEnd() throws {
        guard (try? scanner.expectEnd()) != nil else { throw error("the end of the text") }
    }

    func error(_ expected: String) -> JSONInputError { JSONInputError(offset: position, expected: expected) }

    private mutating func expect(_ wanted: UInt8) throws {
        guard peek() == wanted else { throw error("\"\(Character(Unicode.Scalar(wanted)))\"") }
        scanner.position &+= 1
    }

    @inline(__always)
    private mutating func elements(
        between open: UInt8,
        and close: UInt8,
        _ body: (inout JSONInput) throws -> Void
    ) throws {
        try expect(open)
        depth += 1
        guard depth <= Self.maxDepth else { throw error("at most \(Self.maxDepth) levels of arrays and objects") }
        var hasMore = scanner.first(before: close)
        while hasMore {
            try body(&self)
            guard let another = try? scanner.another(before: close) else { throw error("\",\" or the closing bracket") }
            hasMore = another
        }
        depth -= 1
    }
}
