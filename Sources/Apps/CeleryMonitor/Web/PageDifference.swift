import Foundation

/// Encodes a page's HTML as a diff against the previous version, because most of a list stays the same.
///
/// Both are split before each `<`, as in the browser (monitor/live.js).
struct PageDifference: Encodable, Sendable {
    enum Part: Sendable, Hashable {
        /// A range of pieces of the previous page.
        case known(from: Int, count: Int)
        /// Text that the previous page does not have.
        case new(String)
    }

    private(set) var parts: [Part] = []

    init(from old: String, to new: String) {
        let oldPieces = Self.pieces(old)
        var positions: [Substring: Int] = [:]
        // A piece that occurs more than once, such as `</td>`, does not show where a match begins.
        var repeated: Set<Substring> = []
        for (position, piece) in oldPieces.enumerated() {
            if positions.updateValue(position, forKey: piece) != nil { repeated.insert(piece) }
        }

        // The position in the previous page at which a match would continue.
        var next = 0
        for piece in Self.pieces(new) {
            if next < oldPieces.count, oldPieces[next] == piece {
                add(known: next)
                next += 1
            } else if !repeated.contains(piece), let position = positions[piece] {
                add(known: position)
                next = position + 1
            } else {
                add(piece)
                next += 1
            }
        }
    }

    private static func pieces(_ html: String) -> [Substring] {
        var pieces: [Substring] = []
        var start = html.startIndex
        for index in html.utf8.indices where html.utf8[index] == UInt8(ascii: "<") && index > start {
            pieces.append(html[start..<index])
            start = index
        }
        pieces.append(html[start...])
        return pieces
    }

    private mutating func add(known position: Int) {
        if case .known(let from, let count) = parts.last, from + count == position {
            parts[parts.count - 1] = .known(from: from, count: count + 1)
        } else {
            parts.append(.known(from: position, count: 1))
        }
    }

    private mutating func add(_ piece: Substring) {
        if case .new(let text) = parts.last {
            parts[parts.count - 1] = .new(text + piece)
        } else {
            parts.append(.new(String(piece)))
        }
    }

    /// Encodes the parts as a list, such as `[[0, 17], "<td>new", [19, 240]]`.
    func encode(to encoder: any Encoder) throws {
        var list = encoder.unkeyedContainer()
        for part in parts {
            switch part {
            case .known(let from, let count): try list.encode([from, count])
            case .new(let text): try list.encode(text)
            }
        }
    }

    var json: String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        return (try? encoder.encode(self)).map { String(decoding: $0, as: UTF8.self) } ?? "[]"
    }
}
