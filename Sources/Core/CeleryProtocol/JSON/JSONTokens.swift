/// The byte ranges of the strings, words and punctuation of a JSON text.
///
/// This is for text that must be passed on unchanged, or that may be nested too deeply to parse. It validates nothing
/// and needs no recursion.
package struct JSONTokens: Sequence, IteratorProtocol {
    private var scanner: JSONScanner

    package init(_ bytes: [UInt8]) {
        scanner = JSONScanner(bytes, range: bytes.indices, maxDepth: .max)
    }

    package mutating func next() -> Range<Int>? {
        scanner.skipSpace()
        guard !scanner.atEnd else { return nil }
        let start = scanner.position
        scanner.skipToken()
        return start..<scanner.position
    }

    /// Visits the members of the outermost object in their order, if the text is an object.
    ///
    /// The range of a name includes its quotes, and the range of a value includes the space around it.
    package func forEachMember(_ visit: (_ name: Range<Int>, _ value: Range<Int>) -> Void) {
        var depth = 0
        var previous = 0..<0
        var member: (name: Range<Int>, valueStart: Int)?
        for token in self {
            let byte = scanner.bytes[token.lowerBound]
            if depth == 1, byte == ASCII.colon {
                member = (name: previous, valueStart: token.upperBound)
            } else if depth == 1, byte == ASCII.comma || byte == ASCII.closeBrace, let finished = member {
                visit(finished.name, finished.valueStart..<token.lowerBound)
                member = nil
            }

            switch byte {
            case ASCII.openBracket, ASCII.openBrace: depth += 1
            case ASCII.closeBracket, ASCII.closeBrace: depth -= 1
            default: break
            }
            previous = token
        }
    }
}

extension JSONScanner {
    /// Moves past one string, word or punctuation mark, whether or not it is valid.
    fileprivate mutating func skipToken() {
        let first = byte
        position &+= 1
        if first == ASCII.quote {
            while !atEnd, byte != ASCII.quote {
                position &+= byte == ASCII.backslash ? 2 : 1
            }
            position = min(position &+ 1, end)
        } else if !Self.endsWord(first) {
            while !atEnd, !Self.endsWord(byte) {
                position &+= 1
            }
        }
    }

    /// Whether the byte is punctuation or white space.
    private static func endsWord(_ byte: UInt8) -> Bool {
        switch byte {
        case ASCII.openBracket, ASCII.closeBracket, ASCII.openBrace, ASCII.closeBrace, ASCII.comma, ASCII.colon: true
        case ASCII.space, ASCII.tab, ASCII.newline, ASCII.carriageReturn: true
        default: false
        }
    }
}
