import ChardIO
import ChardTestRandom
import Testing

/// Special characters are found also where Swift sees them as part of another `Character`.
struct EscapeTests {
    /// Checks an escaper against a table of the bytes that it must replace.
    private func check(
        _ escape: (String) -> String,
        _ table: [Unicode.Scalar: String],
        quotes: (String, String)? = nil
    ) {
        let special = String(String.UnicodeScalarView(table.keys.sorted()))
        for text in ClusteredText.samples(around: special) {
            let content = text.utf8.flatMap { byte in table[Unicode.Scalar(byte)].map { Array($0.utf8) } ?? [byte] }
            let expected = Array((quotes?.0 ?? "").utf8) + content + Array((quotes?.1 ?? "").utf8)
            #expect(Array(escape(text).utf8) == expected, "\(text.debugDescription)")
        }
    }

    private func backslashes(before special: String) -> [Unicode.Scalar: String] {
        Dictionary(uniqueKeysWithValues: special.unicodeScalars.map { ($0, "\\\($0)") })
    }

    @Test func markup() {
        check(Escape.html, ["&": "&amp;", "<": "&lt;", ">": "&gt;", "\"": "&quot;", "'": "&#39;"])
        check(Escape.slack, ["&": "&amp;", "<": "&lt;", ">": "&gt;", "'": "'"])
    }

    @Test func sql() {
        check(Escape.postgresLiteral, ["'": "''", "\\": "\\\\"], quotes: ("E'", "'"))
        check(Escape.likePattern, ["\\": "\\\\", "%": "\\%", "_": "\\_", "*": "%"])
        check(Escape.globPattern, ["[": "[[]", "?": "[?]", "*": "*"])
    }

    @Test func patterns() {
        check(Escape.redisPattern, backslashes(before: #"\*?[]"#))
        check(Escape.regularExpression, backslashes(before: #"\^$.|?*+()[]{}-"#))
        check(Escape.jsonPointer, ["~": "~0", "/": "~1"])
    }

    @Test func aURLKeepsEveryByte() throws {
        for text in ClusteredText.samples(around: ":/?#@%&=+ \r\n") {
            let encoded = URLParts.encode(text)
            #expect(encoded.utf8.allSatisfy { $0 < 0x80 && !":/?#@&=+ \r\n".utf8.contains($0) })
            let password = try URLParts("redis://:\(encoded)@host").password
            #expect(password.map { Array($0.utf8) } == Array(text.utf8))
        }
    }

    @Test func aPasswordIsReadAndMasked() throws {
        for password in ClusteredText.samples(around: "p") {
            let url = "redis://ann:\(password)@host/0"
            #expect(try URLParts(url).password.map { Array($0.utf8) } == Array(password.utf8))
            #expect(ConnectionURLError(url: url, reason: "").url == "redis://ann:**@host/0")
            #expect(ConnectionURLError(url: "password=\(password)", reason: "").url == "password=**")
        }
    }

    @Test func searchesSeeEveryDelimiter() {
        for text in ClusteredText.samples(around: ",") {
            let parts = Array(text.utf8).split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
            let found = text.split(ascii: ",", omittingEmptySubsequences: false)
            #expect(found.map { Array($0.utf8) } == parts.map { Array($0) })
            #expect(text.contains(ascii: ",") == (parts.count > 1))
            #expect(Array(text.replacingBytes(of: ",", with: "").utf8) == Array(parts.joined()))
            #expect(",\(text)".removingBytePrefix(",").map { Array($0.utf8) } == Array(text.utf8))
            #expect("\(text).dead".hasByteSuffix(".dead"))
        }
    }

    @Test func linesEndWithEitherLineBreak() {
        #expect("a\u{D4E}\r\n\u{301}b\n\nc".splitLines() == ["a\u{D4E}", "\u{301}b", "c"])
    }

    @Test func equivalentNamesAreDifferent() {
        let names: Set = ["Kate", "jos\u{E9}"]
        #expect(names.containsExactly("Kate") && names.containsExactly("jos\u{E9}"))
        #expect(!names.containsExactly("\u{212A}ate") && !names.containsExactly("jose\u{301}"))
        #expect(Array("\u{212A}AZ".asciiLowercased().utf8) == Array("\u{212A}az".utf8))
    }
}
