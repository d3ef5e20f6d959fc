/// Durations such as `30s` or `1h30m`.
package enum TimeSpan {
    private static let units: [(name: String, seconds: Double)] = [
        ("w", 604_800),
        ("d", 86_400),
        ("h", 3600),
        ("m", 60),
        ("s", 1),
        ("ms", 0.001),
    ]
    /// The units in which durations are written, the largest first.
    private static let textUnits: [(name: String, milliseconds: Int)] = [
        ("d", 86_400_000),
        ("h", 3_600_000),
        ("m", 60_000),
        ("s", 1000),
    ]
    /// About a hundred years.
    private static let maxSeconds = 3.2e9

    /// Converts `500ms`, `1.5h` or `1w 2d` to milliseconds. A number alone means seconds.
    ///
    /// - Returns: nil if the text is not a duration, or is longer than about a hundred years.
    package static func read(_ text: String) -> Int? {
        var rest = text[...]
        var allowed = units[...]
        var seconds = 0.0
        repeat {
            let digits = rest.prefix { $0.isASCII && $0.isNumber || $0 == "." }
            let name = rest.dropFirst(digits.count).prefix(while: \.isLetter)
            let unit = digits == text ? "s" : name
            guard let number = Double(digits), let index = allowed.firstIndex(where: { $0.name == unit }) else {
                return nil
            }
            seconds += number * units[index].seconds
            // Larger units come first, and each only once.
            allowed = allowed[(index + 1)...]
            rest = rest.dropFirst(digits.count + name.count).drop { $0 == " " }
        } while !rest.isEmpty
        return seconds <= maxSeconds ? Int((seconds * 1000).rounded()) : nil
    }

    /// A duration in the largest unit, up to days, that gives a whole number, such as `2d` or `90s`.
    package static func text(_ milliseconds: Int) -> String {
        let unit = textUnits.first { milliseconds.isMultiple(of: $0.milliseconds) }
        guard milliseconds > 0, let unit else { return "\(milliseconds)ms" }
        return "\(milliseconds / unit.milliseconds)\(unit.name)"
    }
}
