import CeleryProtocol

extension JSONInput {
    /// True, past it, when the value is `null`.
    package mutating func null() -> Bool { word("null") }

    package mutating func bool() throws -> Bool {
        if word("true") { return true }
        if word("false") { return false }
        throw error("true or false")
    }

    /// A string, a number, true or false; nil, past it, for `null`, an array or an object.
    package mutating func scalar() throws -> MetadataValue? {
        switch peek() {
        case UInt8(ascii: "\""): return .string(try string())
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .bool(try bool())
        case UInt8(ascii: "n"), UInt8(ascii: "["), UInt8(ascii: "{"):
            try skip()
            return nil
        default:
            let number = try standardNumber()
            if case .int(let value) = number { return .int(value) }
            return .double(number.double)
        }
    }

    package mutating func int() throws -> Int {
        let number = try standardNumber()
        if case .int(let value) = number { return value }
        guard let exact = Int(exactly: number.double) else { throw error("an integer") }
        return exact
    }

    package mutating func number() throws -> Double { try standardNumber().double }

    /// An array of numbers as 32-bit floats. A number beyond their range is infinite, as it is in C.
    package mutating func vector(expecting count: Int = 0) throws -> [Float] {
        var vector: [Float] = []
        vector.reserveCapacity(count)
        guard peek() == UInt8(ascii: "[") else { throw error("\"[\"") }
        do {
            try scanner.appendFloats(to: &vector)
        } catch {
            throw JSONInputError(offset: error.offset, expected: "an array of numbers")
        }
        return vector
    }

    package mutating func string() throws -> String {
        guard peek() == UInt8(ascii: "\"") else { throw error("a string") }
        do {
            return try scanner.string()
        } catch {
            throw JSONInputError(offset: error.offset, expected: "a valid string")
        }
    }

    private mutating func standardNumber() throws -> JSONNumber {
        scanner.skipSpace()
        guard let number = try? scanner.standardNumber() else { throw error("a number") }
        return number
    }

    private mutating func word(_ word: String) -> Bool {
        peek() == word.utf8.first && (try? scanner.word(word)) != nil
    }
}
