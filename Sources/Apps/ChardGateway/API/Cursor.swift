import Foundation

/// Makes a position in a list opaque and safe for URLs. It is not signed: a position grants nothing.
enum Cursor {
    static let invalid = Problem(.malformed, "the cursor is invalid; use the next_cursor of the previous page")

    /// Encodes the position as URL-safe Base64 without padding.
    static func encode(_ position: String) -> String {
        Data(position.utf8).base64EncodedString().replacing("+", with: "-").replacing("/", with: "_")
            .replacing("=", with: "")
    }

    static func decode(_ cursor: String) throws(Problem) -> String {
        let text = cursor.replacing("-", with: "+").replacing("_", with: "/")
        let padding = String(repeating: "=", count: (4 - text.utf8.count % 4) % 4)
        guard let data = Data(base64Encoded: text + padding),
            let position = String(data: data, encoding: .utf8)
        else { throw invalid }
        return position
    }
}
