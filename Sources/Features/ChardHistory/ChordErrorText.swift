import Foundation

/// Celery's message for a chord whose member has failed: `Dependency ID raised ValueError('…')`.
enum ChordErrorText {
    private static let opening = "Dependency "

    /// The member's ID, and where its exception begins. Nil if the text has no such message.
    static func member(in text: String) -> (id: String, end: String.Index)? {
        // Every log line comes through here, and Foundation's search is slow.
        let bytes = text.utf8
        let match = bytes.indices.first { bytes[$0] == UInt8(ascii: "D") && bytes[$0...].starts(with: opening.utf8) }
        guard let start = match.map({ bytes.index($0, offsetBy: opening.utf8.count) }),
            let middle = text[start...].prefix(300).range(of: " raised ")
        else { return nil }
        return (String(text[start..<middle.lowerBound]), middle.upperBound)
    }
}
