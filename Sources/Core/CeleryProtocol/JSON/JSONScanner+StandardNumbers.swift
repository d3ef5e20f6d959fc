/// Numbers as RFC 8259 defines them, for JSON that does not come from Python.
extension JSONScanner {
    /// Reads a number. Unlike `number()`, it rejects `NaN` and `Infinity`.
    package mutating func standardNumber() throws(JSONError) -> JSONNumber {
        let number = try number()
        guard ASCII.isDigit(bytes[position &- 1]) else { throw error("expected a number") }
        return number
    }

    /// Reads the array of numbers that opens at the current byte.
    package mutating func appendFloats(to floats: inout [Float]) throws(JSONError) {
        position &+= 1
        guard first(before: ASCII.closeBracket) else { return }
        repeat {
            let number = if let fraction = plainFraction() { fraction } else { try standardNumber().double }
            floats.append(Float(number))
        } while try another(before: ASCII.closeBracket)
    }

    /// Reads a number like `-0.0123`, which is how nearly all elements of an embedding are written. Returns nil,
    /// without moving, for any other form. Without this shortcut, vectors are read a fifth more slowly.
    @inline(__always)
    private mutating func plainFraction() -> Double? {
        let isNegative = byte == ASCII.minus
        let zero = isNegative ? position &+ 1 : position
        guard zero &+ 1 < end, bytes[zero] == ASCII.zero, bytes[zero &+ 1] == ASCII.dot else { return nil }

        let firstDigit = zero &+ 2
        var index = firstDigit
        var mantissa: UInt64 = 0
        while index < end, ASCII.isDigit(bytes[index]) {
            mantissa = mantissa &* 10 &+ UInt64(bytes[index] &- ASCII.zero)
            index &+= 1
        }

        let count = index &- firstDigit
        let hasExponent = index < end && bytes[index] | 0x20 == ASCII.lowerE
        guard count > 0, count <= Self.maxDigitsOfUInt64, !hasExponent else { return nil }
        guard let value = Self.exactProduct(mantissa, -count) else { return nil }
        position = index
        return isNegative ? -value : value
    }

    /// Any number with this many digits fits `UInt64`.
    private static var maxDigitsOfUInt64: Int { 19 }
}

extension JSONNumber {
    /// The nearest double, which is infinite for an integer beyond its range.
    package var double: Double {
        switch self {
        case .int(let value): Double(value)
        case .bigInt(let digits): Double(digits) ?? .nan
        case .double(let value): value
        }
    }
}
