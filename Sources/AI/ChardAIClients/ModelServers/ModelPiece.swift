/// A part of a streamed response, usually one token.
package struct ModelPiece: Sendable, Hashable {
    package var text: String
    package var thinking: String

    package init(text: String = "", thinking: String = "") {
        self.text = text
        self.thinking = thinking
    }

    var isEmpty: Bool { text.isEmpty && thinking.isEmpty }
}
