/// Writes CSV (RFC 4180) in which text stays text when a spreadsheet opens it.
///
/// An apostrophe precedes whatever a spreadsheet would run as a formula (CWE-1236) or change as a number or a date.
enum CSV {
    /// The byte order mark with which a file begins. Without it, Excel does not read UTF-8.
    static let start = "\u{FEFF}"

    /// Longer cells are truncated. Excel's cells hold 32,767 UTF-16 code units, and a scalar can take two.
    private static let maxScalars = 16_000
    /// The characters that begin a formula. Some locales accept the full-width forms too.
    private static let formulaStarts = Set("=+-@＝＋－＠".unicodeScalars)
    /// Where a spreadsheet that expects semicolons or tabs starts a new cell, whatever the quotes say.
    private static let otherSeparators = Set(";\t\r\n".unicodeScalars)
    private static let numberParts = Set("0123456789.,:/-+eE%$() ".unicodeScalars)

    /// Formats one row. A nil value is an empty cell.
    static func line(_ cells: [String?]) -> String {
        let fields = cells.map { $0.map(cell) ?? "" }
        return fields.joined(separator: ",") + "\r\n"
    }

    private static func cell(_ text: String) -> String {
        if isPlainNumber(text) { return text }

        var cell = String.UnicodeScalarView("\"".unicodeScalars)
        if needsApostrophe(text.unicodeScalars) { cell.append("'") }

        var followsSeparator = false
        for scalar in text.unicodeScalars.prefix(maxScalars) {
            if followsSeparator, formulaStarts.contains(scalar) { cell.append("'") }
            followsSeparator = otherSeparators.contains(scalar) || (followsSeparator && scalar == "\"")

            // A quote is escaped by doubling it.
            if scalar == "\"" { cell.append(scalar) }
            let isControlCharacter = scalar.value < 0x20 && !otherSeparators.contains(scalar)
            cell.append(isControlCharacter ? "\u{FFFD}" : scalar)
        }
        cell.append("\"")
        return String(cell)
    }

    /// Whether the text is a number that a spreadsheet keeps as it is written.
    private static func isPlainNumber(_ text: String) -> Bool {
        guard text.utf8.count <= 11, let number = Double(text), number.isFinite else { return false }
        if let integer = Int(text) { return "\(integer)" == text }
        return "\(number)" == text && !text.contains("e")
    }

    private static func needsApostrophe(_ text: String.UnicodeScalarView) -> Bool {
        guard let first = text.first(where: { !$0.properties.isWhitespace }) else { return false }
        if formulaStarts.contains(first) || text.first.map({ $0.value < 0x20 }) == true { return true }

        let looksNumeric = text.allSatisfy(numberParts.contains) && text.contains { $0.properties.numericType != nil }
        guard looksNumeric else { return false }
        // To a spreadsheet, the tuple (5,) is no number, but (5) is a negative one.
        let isTuple = first == "(" && String(text).contains(/,[ )]/)
        return !isTuple
    }
}
