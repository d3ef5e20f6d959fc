/// A part of a streamed response, usually one token.
package struct ModelPiece: Sendable, Hashable {
    /// The part of the response's text.
    package var text: String
    /// The part of the reasoning that precedes the text.
    package var thinking: String

    package init(text: String = "", thinking: String = "") {
        self.text = text
        self.thinking = thinking
    }

    var isEmpty: Bool { text.isEmpty && thinking.isEmpty }
}
