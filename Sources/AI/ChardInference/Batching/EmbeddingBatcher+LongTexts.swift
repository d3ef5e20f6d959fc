import ChardIO

extension EmbeddingBatcher {
    /// A text of up to this many bytes is never split.
    private static var minSplitBytes: Int { 64 }

    /// Embeds a text of any length. A text that is too long for the model is halved, and gets the mean of the
    /// halves' vectors, so that a search also finds its end.
    func vector(ofAny text: String) async throws -> Vector {
        do {
            return try await vector(of: text)
        } catch let error as InferenceError {
            guard error.isTooLong, let halves = Self.halves(of: text) else { throw error }
            let (first, second) = try await concurrently(
                { try await self.vector(ofAny: halves.first) },
                { try await self.vector(ofAny: halves.second) }
            )
            let share = Float(halves.first.utf8.count) / Float(text.utf8.count)
            return Vector(values: Self.mean(first.values, second.values, share: share), instance: first.instance)
        }
    }

    /// Splits a text at the last whitespace before its middle, or in the middle if no whitespace is near. Returns nil
    /// for a short text.
    static func halves(of text: String) -> (first: String, second: String)? {
        guard text.utf8.count > minSplitBytes else { return nil }

        let middle = text.index(text.startIndex, offsetBy: text.count / 2)
        var cut = middle
        if let space = text[..<middle].lastIndex(where: \.isWhitespace),
            text.distance(from: space, to: middle) < text.count / 4
        {
            cut = space
        }

        guard cut != text.startIndex else { return nil }
        return (first: String(text[..<cut]), second: String(text[cut...]))
    }

    /// Returns the mean direction of two vectors, scaled to their mean length.
    ///
    /// - Parameter share: The weight of the first vector, from 0 to 1.
    static func mean(_ first: [Float], _ second: [Float], share: Float) -> [Float] {
        guard first.count == second.count else { return first }

        let sum = zip(first, second).map { $0 * share + $1 * (1 - share) }
        let meanLength = length(of: first) * share + length(of: second) * (1 - share)
        let sumLength = length(of: sum)
        guard sumLength > 0 else { return first }
        return sum.map { $0 * (meanLength / sumLength) }
    }

    private static func length(of vector: [Float]) -> Float {
        vector.reduce(0) { $0 + $1 * $1 }.squareRoot()
    }
}
