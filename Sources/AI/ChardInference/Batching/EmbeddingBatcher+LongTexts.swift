extension EmbeddingBatcher {
    /// The vector of a text of any length. One that the model can't take at once is halved, and its vector is the mean of
    /// those of the halves: a search finds what stands at its end as well.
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

    /// Cut at the white space nearest to the middle, else between two characters; nil for a text that is short anyhow.
    static func halves(of text: String) -> (String, String)? {
        guard text.utf8.count > 64 else { return nil }
        let middle = text.index(text.startIndex, offsetBy: text.count / 2)
        let before = text[..<middle].lastIndex(where: \.isWhitespace)
        let cut = before.flatMap { text.distance(from: $0, to: middle) < text.count / 4 ? $0 : nil } ?? middle
        return cut == text.startIndex ? nil : (String(text[..<cut]), String(text[cut...]))
    }

    /// The direction between both vectors, as long as they are on average.
    static func mean(_ one: [Float], _ other: [Float], share: Float) -> [Float] {
        guard one.count == other.count else { return one }
        let sum = zip(one, other).map { $0 * share + $1 * (1 - share) }
        func length(_ vector: [Float]) -> Float { vector.reduce(0) { $0 + $1 * $1 }.squareRoot() }
        let (wanted, found) = (length(one) * share + length(other) * (1 - share), length(sum))
        return found > 0 ? sum.map { $0 * (wanted / found) } : one
    }
}
