/// Ways to write a double so that a store ends up with exactly that double.
///
/// Chroma and Qdrant parse JSON with Rust's `serde_json`, which rounds twice: it converts the digits to a double, and
/// then scales that by a power of ten. One in ten doubles with 16 or 17 digits comes out as its neighbour. The stores
/// also print metadata as JSON internally and parse it again, which repeats the error.
package enum DoubleSpelling: Sendable, CaseIterable {
    /// For a store that rounds in the request and again internally.
    case roundedTwice
    /// For a store that rounds only internally.
    case roundedInternally
    /// For a store that rounds only in the request, or never.
    case roundedInRequest

    /// How many doubles on each side of a number are tried in its place.
    private static let maxNeighbourDistance = 4
    /// How many doubles on each side of the ideal digits are tried for each exponent.
    private static let maxDigitsDistance = 2
    /// The number of decimal digits that always fit into the `UInt64` in which `serde_json` collects them.
    private static let maxDigits = 19
    /// Whole numbers below this limit are printed without an exponent.
    private static let plainNotationLimit = 1e16
    /// Up to 15 digits convert to a double exactly.
    private static let exactDigitsLimit: UInt64 = 1_000_000_000_000_000
    /// The highest power of ten that a double holds exactly.
    private static let maxExactExponent: UInt = 22
    /// The highest power of ten that a double holds at all.
    private static let maxExponent = 308

    /// The text to send for `number`. If no text gives exactly that number, this is its usual text.
    package func text(for number: Double) -> String {
        guard number.isFinite, !Self.isStable(number) else { return number.description }
        let corrected: String? =
            switch self {
            case .roundedInRequest: Self.text(parsedAs: number)
            case .roundedInternally: Self.neighbours(reparsedAs: number).first?.description
            case .roundedTwice: Self.neighbours(reparsedAs: number).compactMap(Self.text(parsedAs:)).first
            }
        return corrected ?? number.description
    }

    /// The nearby doubles that become `number` when a store prints and parses them.
    private static func neighbours(reparsedAs number: Double) -> [Double] {
        let steps = -maxNeighbourDistance...maxNeighbourDistance
        return steps.map { number + Double($0) * number.ulp }.filter { reparsed($0) == number }
    }

    /// Whether the usual text of the number survives any number of such parsers.
    package static func isStable(_ number: Double) -> Bool {
        reparsed(number) == number && parsed(number.description) == number
    }

    /// The number after a store has printed and parsed it.
    package static func reparsed(_ number: Double) -> Double {
        guard number.isFinite else { return number }
        let isWhole = number == number.rounded() && number.magnitude < plainNotationLimit
        return parsed(isWhole ? "\(Int(number)).0" : number.description)
    }

    /// Whether the number has at most 15 digits and a moderate exponent, so that every parser reads it exactly.
    package static func isShort(_ number: Double) -> Bool {
        let (digits, exponent) = decimal(number.description)
        return digits < exactDigitsLimit && exponent.magnitude <= maxExactExponent
    }

    private static let powersOfTen = (0...maxExponent).map { Double("1e\($0)") ?? 1 }

    /// The double that `serde_json` reads from this text.
    private static func parsed(_ text: String) -> Double {
        let (digits, exponent) = decimal(text)
        let sign: Double = text.utf8.first == UInt8(ascii: "-") ? -1 : 1
        return sign * scaled(Double(digits), by: exponent)
    }

    /// `number` times ten to the power of `exponent`, with the rounding errors of `serde_json`.
    private static func scaled(_ number: Double, by exponent: Int) -> Double {
        if exponent < -maxExponent { return scaled(number / powersOfTen[maxExponent], by: exponent + maxExponent) }
        if exponent > maxExponent { return scaled(number * powersOfTen[maxExponent], by: exponent - maxExponent) }
        return exponent < 0 ? number / powersOfTen[-exponent] : number * powersOfTen[exponent]
    }

    /// The digits and the power of ten of a text with at most 19 significant digits.
    private static func decimal(_ text: String) -> (digits: UInt64, exponent: Int) {
        let parts = text.utf8.split(separator: UInt8(ascii: "e"))
        var exponent = parts.count > 1 ? Int(Substring(parts[1])) ?? 0 : 0
        var digits: UInt64 = 0
        var isFraction = false
        for byte in parts[0] where byte != UInt8(ascii: "-") {
            if byte == UInt8(ascii: ".") {
                isFraction = true
            } else {
                digits = digits &* 10 &+ UInt64(byte &- UInt8(ascii: "0"))
                if isFraction { exponent -= 1 }
            }
        }
        return (digits, exponent)
    }

    /// A text that one pass of the parser reads as the number, preferably one that exact parsers also read so.
    private static func text(parsedAs number: Double) -> String? {
        if parsed(number.description) == number { return number.description }
        let usualExponent = decimal(number.description).exponent
        let exponents = (usualExponent - maxDigits)...(usualExponent + maxDigits)
        let candidates = exponents.flatMap { texts(parsedAs: number, exponent: $0) }
        return candidates.first { Double($0) == number } ?? candidates.first
    }

    /// The texts with this exponent that one pass of the parser reads as the number.
    private static func texts(parsedAs number: Double, exponent: Int) -> [String] {
        let sign = number < 0 ? "-" : ""
        let idealDigits = scaled(number.magnitude, by: -exponent).rounded()
        let spacing = max(1, idealDigits.ulp)
        return (-maxDigitsDistance...maxDigitsDistance).compactMap { step in
            guard let digits = UInt64(exactly: idealDigits + Double(step) * spacing) else { return nil }
            return scaled(Double(digits), by: exponent) == number.magnitude ? "\(sign)\(digits)e\(exponent)" : nil
        }
    }
}
