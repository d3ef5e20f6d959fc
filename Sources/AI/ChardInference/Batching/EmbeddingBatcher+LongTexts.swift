extension EmbeddingBatcher {
    /// Embeds a text of any length. A text that is too long for the model is halved, and gets the mean of the
    /// halves' vectors, so that a search also finds its end.
    func vector(ofAny text: String) async throws -> Vector {
        do {
            return try await vector(of: text)
        } catch let error as InferenceError {
            guard error.isTooLong, let halves = Self.halves(of: text) else { throw error }
            async let first = vector(ofAny: halves.0)
            async let second = vector(ofAny: halves.1)
            let share = Float(halves.0.utf8.count) / Float(text.utf8.count)
            let (one, other) = try await (first, second)
            return Vector(values: Self.mean(one.values, other.values, share: share), instance: one.instance)
        }
    }

    /// Splits at the whitespace nearest to the middle, or between two characters. Nil for a short text.
    static func halves(of text: String) -> (String, String)? {
        guard text.utf8.count > 64 else { return nil }
        let middle = text.index(text.startIndex, offsetBy: text.count / 2)
        let before = text[..<middle].lastIndex(where: \.isWhitespace)
        let cut = before.flatMap { text.distance(from: $0, to: middle) < text.count / 4 ? $0 : nil } ?? middle
        return cut == text.startIndex ? nil : (String(text[..<cut]), String(text[cut...]))
    }

    /// The mean direction of both vectors, scaled to their mean length.
    static func mean(_ one: [Float], _ other: [Float], share: Float) -> [Float] {
        guard one.count == other.count else { return one }
        let sum = zip(one, other).map { $0 * share + $1 * (1 - share) }
        func length(_ vector: [Float]) -> Float { vector.reduce(0) { $0 + $1 * $1 }.squareRoot() }
        let wanted = length(one) * share + length(other) * (1 - share)
        let found = length(sum)
        return found > 0 ? sum.map { $0 * (wanted / found) } : one
    }
}
