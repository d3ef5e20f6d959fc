import Foundation

/// Encodes a page's HTML as a diff against the previous version, because most of a list stays the same.
///
/// Both are split before each `<`, as in the browser (monitor/live.js).
struct PageDifference: Encodable, Sendable {
    enum Part: Sendable, Hashable {
        /// A range of pieces of the previous page.
        case known(from: Int, count: Int)
        case new(String)
    }

    private(set) var parts: [Part] = []

    init(from old: String, to new: String) {
        let known = Self.pieces(old)
        let wanted = Self.pieces(new)
        var places: [Substring: Int] = [:]
        var repeated: Set<Substring> = []
        for (place, piece) in known.enumerated() where places.updateValue(place, forKey: piece) != nil {
            repeated.insert(piece)
        }
        // The position in the previous page at which a match would continue.
        var next = 0
        for piece in wanted {
            if next < known.count, known[next] == piece {
                add(known: next)
                next += 1
            } else if !repeated.contains(piece), let place = places[piece] {
                add(known: place)
                next = place + 1
            } else {
                add(piece)
                next += 1
            }
        }
    }

    private static func pieces(_ html: String) -> [Substring] {
        var pieces: [Substring] = []
        var start = html.startIndex
        for place in html.utf8.indices where html.utf8[place] == UInt8(ascii: "<") && place > start {
            pieces.append(html[start..<place])
            start = place
        }
        pieces.append(html[start...])
        return pieces
    }

    private mutating func add(known place: Int) {
        if case .known(let from, let count) = parts.last, from + count == place {
            parts[parts.count - 1] = .known(from: from, count: count + 1)
        } else {
            parts.append(.known(from: place, count: 1))
        }
    }

    private mutating func add(_ piece: Substring) {
        if case .new(let text) = parts.last {
            parts[parts.count - 1] = .new(text + piece)
        } else {
            parts.append(.new(String(piece)))
        }
    }

    /// `[[0, 17], "<td>new", [19, 240]]`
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
