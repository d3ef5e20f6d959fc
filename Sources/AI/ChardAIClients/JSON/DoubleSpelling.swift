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
        (-4...4).map { number + Double($0) * number.ulp }.filter { reparsed($0) == number }
    }

    /// Whether the usual text of the number survives any number of such parsers.
    package static func isStable(_ number: Double) -> Bool {
        reparsed(number) == number && parsed(number.description) == number
    }

    /// The number after a store has printed and parsed it.
    package static func reparsed(_ number: Double) -> Double {
        guard number.isFinite else { return number }
        let isWhole = number == number.rounded() && number.magnitude < 1e16
        return parsed(isWhole ? "\(Int(number)).0" : number.description)
    }

    /// Whether the number has at most 15 digits and a moderate exponent, so that every parser reads it exactly.
    package static func isShort(_ number: Double) -> Bool {
        let (digits, exponent) = decimal(number.description)
        return digits < 1_000_000_000_000_000 && exponent.magnitude <= 22
    }

    private static let powersOfTen = (0...308).map { Double("1e\($0)") ?? 1 }

    /// The double that `serde_json` reads from this text.
    private static func parsed(_ text: String) -> Double {
        let (digits, exponent) = decimal(text)
        return (text.utf8.first == UInt8(ascii: "-") ? -1 : 1) * scaled(Double(digits), by: exponent)
    }

    /// `number` times ten to the power of `exponent`, with the rounding errors of `serde_json`.
    private static func scaled(_ number: Double, by exponent: Int) -> Double {
        if exponent < -308 { return scaled(number / 1e308, by: exponent + 308) }
        if exponent > 308 { return scaled(number * 1e308, by: exponent - 308) }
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
        let shortest = decimal(number.description).exponent
        var texts: [String] = []
        for exponent in (shortest - 19)...(shortest + 19) {
            let middle = scaled(number.magnitude, by: -exponent).rounded()
            for step in -2...2 {
                guard let digits = UInt64(exactly: middle + Double(step) * max(1, middle.ulp)),
                    scaled(Double(digits), by: exponent) == number.magnitude
                else { continue }
                texts.append("\(number < 0 ? "-" : "")\(digits)e\(exponent)")
            }
        }
        return texts.first { Double($0) == number } ?? texts.first
    }
}
