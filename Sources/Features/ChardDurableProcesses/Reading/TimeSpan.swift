/// Durations such as `30s` or `1h30m`.
package enum TimeSpan {
    private static let units: [(name: String, seconds: Double)] = [
        ("w", 604_800), ("d", 86_400), ("h", 3600), ("m", 60), ("s", 1), ("ms", 0.001),
    ]

    /// The milliseconds of `500ms`, `1.5h` or `1w 2d`, up to a hundred years. A number alone is seconds.
    package static func read(_ text: String) -> Int? {
        var rest = text[...]
        var allowed = units[...]
        var seconds = 0.0
        repeat {
            let digits = rest.prefix { $0.isASCII && $0.isNumber || $0 == "." }
            let name = rest.dropFirst(digits.count).prefix(while: \.isLetter)
            guard let number = Double(digits),
                let place = allowed.firstIndex(where: { $0.name == (digits == text ? "s" : name) })
            else { return nil }
            seconds += number * units[place].seconds
            // Larger units come first, and each only once.
            allowed = allowed[(place + 1)...]
            rest = rest.dropFirst(digits.count + name.count).drop { $0 == " " }
        } while !rest.isEmpty
        return seconds <= 3.2e9 ? Int((seconds * 1000).rounded()) : nil
    }

    /// `2d` or `90s`: the largest unit, up to days, that gives a whole number.
    package static func text(_ milliseconds: Int) -> String {
        let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000)]
        guard milliseconds > 0, let (unit, size) = units.first(where: { milliseconds % $0.1 == 0 }) else {
            return "\(milliseconds)ms"
        }
        return "\(milliseconds / size)\(unit)"
    }
}
