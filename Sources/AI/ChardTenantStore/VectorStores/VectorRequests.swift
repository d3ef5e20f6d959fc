import ChardAIClients

/// Splits points into requests that a server accepts: up to 32 MiB for Qdrant, and 40 MB for Chroma.
struct VectorRequests: Sequence, IteratorProtocol {
    private static let mostBytes = 24 << 20

    private var rest: ArraySlice<VectorPoint>
    private let maxPoints: Int

    init(_ points: [VectorPoint], atMost maxPoints: Int = .max) { (rest, self.maxPoints) = (points[...], maxPoints) }

    mutating func next() -> [VectorPoint]? {
        guard !rest.isEmpty else { return nil }
        var bytes = 0
        let count = rest.prefix(maxPoints).prefix { point in
            bytes += Self.size(of: point)
            return bytes <= Self.mostBytes
        }.count
        defer { rest = rest.dropFirst(Swift.max(1, count)) }
        return Array(rest.prefix(Swift.max(1, count)))
    }

    /// An upper estimate of the JSON: a number takes up to 13 characters, and an escaped character two.
    private static func size(of point: VectorPoint) -> Int {
        var texts = point.id.utf8.count + (point.document?.utf8.count ?? 0)
        for (key, value) in point.metadata {
            texts += key.utf8.count + 24
            if case .string(let text) = value { texts += text.utf8.count }
        }
        return 256 + 13 * point.vector.count + 2 * texts
    }
}
