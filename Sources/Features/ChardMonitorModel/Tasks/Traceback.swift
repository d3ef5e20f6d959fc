/// Shortens Python tracebacks in the middle, because the last frames and the exception matter most.
package enum Traceback {
    /// Bytes that are redacted before a traceback is shortened, so that no secret is separated from its name.
    package static let maxRedacted = 1 << 20

    private static let gap = "  [… omitted …]"

    static let headings: [Substring] = [
        "Traceback (most recent call last):", "During handling of the above exception, another exception occurred:",
        "The above exception was the direct cause of the following exception:",
    ]

    /// The dotted name with which a text begins.
    package static func leadingName(of text: some StringProtocol) -> String {
        String(text.prefix(100).prefix { $0.isLetter || $0.isNumber || $0 == "_" || $0 == "." })
    }

    /// `KeyError` of `KeyError('iban')`.
    package static func type(of exception: some StringProtocol, before end: Character = "(") -> String? {
        let name = leadingName(of: exception)
        return name.isEmpty || exception.dropFirst(name.count).first ?? ":" != end ? nil : name
    }

    /// The type of the exception that was being handled when the last one was raised.
    package static func context(in traceback: String) -> String? {
        let lines = traceback.split(separator: "\n")
        guard let end = lines.lastIndex(where: headings.dropFirst().contains) else { return nil }
        let last = lines[(lines[..<end].lastIndex(of: headings[0]) ?? -1) + 1..<end].first { !$0.hasPrefix(" ") }
        return last.flatMap { type(of: $0, before: ":") }?.split(separator: ".").last.map(String.init)
    }

    /// - Parameter limit: Bytes.
    package static func shortened(_ text: String, to limit: Int) -> String {
        guard text.utf8.count > limit, limit >= 100 else { return TaskEventReading.cut(text, to: limit) }
        let lines = text.utf8.split(separator: 0x0A, omittingEmptySubsequences: false).map {
            TaskEventReading.cut(String(decoding: $0, as: UTF8.self), to: limit / 8)
        }
        // A long exception message must not displace the last frames.
        let lastFrame = lines.lastIndex { $0.drop { $0 == " " || $0 == "|" }.hasPrefix("File \"") } ?? 0
        let message = keepingEnds(lines[lastFrame...], to: lastFrame == 0 ? limit : limit / 2, headShare: 2)
        let room = limit - message.reduce(0) { $0 + $1.utf8.count + 1 }
        return (keepingEnds(lines[..<lastFrame], to: room, headShare: 3) + message).joined(separator: "\n")
    }

    /// - Parameter headShare: The first lines get at most one part in so many.
    private static func keepingEnds(_ lines: ArraySlice<String>, to limit: Int, headShare: Int) -> [String] {
        guard lines.reduce(0, { $0 + $1.utf8.count + 1 }) > limit else { return Array(lines) }
        var room = limit - gap.utf8.count - 1
        func fits(_ line: String, leaving rest: Int) -> Bool {
            guard room - line.utf8.count - 1 >= rest else { return false }
            room -= line.utf8.count + 1
            return true
        }
        let forTail = room - room / headShare
        let head = lines.prefix { fits($0, leaving: forTail) }
        let tail = lines.dropFirst(head.count).reversed().prefix { fits($0, leaving: 0) }
        return Array(head) + [gap] + tail.reversed()
    }
}
