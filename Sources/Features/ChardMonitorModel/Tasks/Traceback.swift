import ChardIO

/// Shortens Python tracebacks in the middle, because the last frames and the exception matter most.
package enum Traceback {
    /// Bytes that are redacted before a traceback is shortened, so that no secret is separated from its name.
    package static let maxRedacted = 1 << 20

    private static let gap = "  [… omitted …]"

    /// The lines that begin a traceback, and the two that join chained ones.
    static let headings: [Substring] = [
        "Traceback (most recent call last):",
        "During handling of the above exception, another exception occurred:",
        "The above exception was the direct cause of the following exception:",
    ]

    /// The dotted name with which a text begins.
    package static func leadingName(of text: some StringProtocol) -> String {
        String(text.prefix(100).prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." })
    }

    /// The type with which an exception begins, such as `KeyError` for `KeyError('iban')`.
    ///
    /// - Parameter end: The character that must follow the type. The end of the text counts as `:`.
    package static func type(of exception: some StringProtocol, before end: Character = "(") -> String? {
        let name = leadingName(of: exception)
        let next = exception.dropFirst(name.count).first ?? ":"
        return !name.isEmpty && next == end ? name : nil
    }

    /// The type of the exception that was being handled when the last one was raised.
    package static func context(in traceback: String) -> String? {
        let lines = traceback.splitLines()
        guard let end = lines.lastIndex(where: headings.dropFirst().contains) else { return nil }
        let start = lines[..<end].lastIndex(of: headings[0]).map { $0 + 1 } ?? 0
        guard let message = lines[start..<end].first(where: { !$0.hasPrefix(" ") }) else { return nil }
        return type(of: message, before: ":")?.split(separator: ".").last.map(String.init)
    }

    /// Shortens a traceback to at most `limit` bytes.
    package static func shortened(_ text: String, to limit: Int) -> String {
        guard text.utf8.count > limit, limit >= 100 else { return TaskEventReading.cut(text, to: limit) }
        let lines = text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false).map {
            TaskEventReading.cut(String(decoding: $0, as: UTF8.self), to: limit / 8)
        }

        // A long exception message must not displace the last frames.
        let lastFrame = lines.lastIndex(where: isFrameLocation) ?? 0
        let message = keepingEnds(lines[lastFrame...], to: lastFrame == 0 ? limit : limit / 2, headShare: 2)
        let frames = keepingEnds(lines[..<lastFrame], to: limit - size(of: message), headShare: 3)
        return (frames + message).joined(separator: "\n")
    }

    /// Whether a line names a frame's file. In an exception group, such lines begin with `|`.
    private static func isFrameLocation(_ line: String) -> Bool {
        line.drop { $0 == " " || $0 == "|" }.hasPrefix("File \"")
    }

    /// The bytes of the lines, including their line breaks.
    private static func size(of lines: some Sequence<String>) -> Int { lines.reduce(0) { $0 + $1.utf8.count + 1 } }

    /// Omits lines in the middle, so that the rest fits into `limit` bytes.
    ///
    /// - Parameter headShare: The first lines get at most `1 / headShare` of the bytes.
    private static func keepingEnds(_ lines: ArraySlice<String>, to limit: Int, headShare: Int) -> [String] {
        guard size(of: lines) > limit else { return Array(lines) }

        var remaining = limit - gap.utf8.count - 1
        func take(_ line: String, leaving reserved: Int) -> Bool {
            guard remaining - line.utf8.count - 1 >= reserved else { return false }
            remaining -= line.utf8.count + 1
            return true
        }
        let tailSize = remaining - remaining / headShare
        let head = lines.prefix { take($0, leaving: tailSize) }
        let tail = lines.dropFirst(head.count).reversed().prefix { take($0, leaving: 0) }
        return Array(head) + [gap] + tail.reversed()
    }
}
