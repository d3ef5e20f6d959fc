import ChardAIClients

/// Splits points into requests that a server accepts: up to 32 MiB for Qdrant, and 40 MB for Chroma.
struct VectorRequests: Sequence, IteratorProtocol {
    /// The size limit of one request, which leaves a margin below both servers' limits.
    private static let maxBytes = 24 << 20

    private var rest: ArraySlice<VectorPoint>
    private let maxPoints: Int

    init(_ points: [VectorPoint], atMost maxPoints: Int = .max) {
        self.rest = points[...]
        self.maxPoints = maxPoints
    }

    mutating func next() -> [VectorPoint]? {
        guard !rest.isEmpty else { return nil }

        var bytes = 0
        let fittingPoints = rest.prefix(maxPoints).prefix { point in
            bytes += Self.size(of: point)
            return bytes <= Self.maxBytes
        }

        // A point that is too large by itself is sent alone.
        let count = Swift.max(1, fittingPoints.count)
        defer { rest = rest.dropFirst(count) }
        return Array(rest.prefix(count))
    }

    /// An upper estimate of the size of a point's JSON.
    private static func size(of point: VectorPoint) -> Int {
        let bytesPerPoint = 256
        let bytesPerElement = 13
        let bytesPerMetadataValue = 24

        var textBytes = point.id.utf8.count + (point.document?.utf8.count ?? 0)
        for (key, value) in point.metadata {
            textBytes += key.utf8.count + bytesPerMetadataValue
            if case .string(let text) = value { textBytes += text.utf8.count }
        }
        // Escaping can double the size of a text.
        return bytesPerPoint + bytesPerElement * point.vector.count + 2 * textBytes
    }
}
