import ChardAIClients

/// Points in parts that a server takes in one request: Qdrant up to 32 MiB, Chroma up to 40 MB.
struct VectorRequests: Sequence, IteratorProtocol {
    private static let mostBytes = 24 << 20

    private var rest: ArraySlice<VectorPoint>

    init(_ points: [VectorPoint]) { rest = points[...] }

    mutating func next() -> [VectorPoint]? {
        guard !rest.isEmpty else { return nil }
        var bytes = 0
        let count = rest.prefix { point in
            bytes += Self.size(of: point)
            return bytes <= Self.mostBytes
        }.count
        defer { rest = rest.dropFirst(Swift.max(1, count)) }
        return Array(rest.prefix(Swift.max(1, count)))
    }

    /// As JSON, rather too much: a number takes up to 13 characters, and some characters of a text take two.
    private static func size(of point: VectorPoint) -> Int {
        var texts = point.id.utf8.count + (point.document?.utf8.count ?? 0)
        for (key, value) in point.metadata {
            texts += key.utf8.count + 24
            if case .string(let text) = value { texts += text.utf8.count }
        }
        return 256 + 13 * point.vector.count + 2 * texts
    }
}
