import CeleryProtocol

/// How an agent's id is read from a message.
package enum AgentID {
    /// A text that is not empty, or a whole number or a UUID as Python prints it.
    package static func text(_ value: CeleryValue?) -> String? {
        switch value {
        case .string(let text) where !text.isEmpty: text
        case .int(let number): String(number)
        case .bigInt(let digits): digits
        case .uuid(let hex) where hex.count == 32: hyphenated(Array(hex.lowercased()))
        default: nil
        }
    }

    private static func hyphenated(_ digits: [Character]) -> String {
        [0..<8, 8..<12, 12..<16, 16..<20, 20..<32].map { String(digits[$0]) }.joined(separator: "-")
    }
}
