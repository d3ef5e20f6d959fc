import Testing

@testable import ChardTenantStore

struct VectorRequestsTests {
    private func points(_ count: Int, dimension: Int, document: Int = 0) -> [VectorPoint] {
        let vector = [Float](repeating: 0.1, count: dimension)
        let text = String(repeating: "x", count: document)
        return (0..<count).map { VectorPoint(id: "\($0)", vector: vector, document: text) }
    }

    @Test func smallPointsAreOneRequest() {
        #expect(VectorRequests(points(1_000, dimension: 384)).map(\.count) == [1_000])
        #expect(VectorRequests([]).map(\.count) == [])
    }

    @Test(arguments: [(1_000, 4_096, 100), (100, 1, 1 << 20), (3, 65_536, 1 << 20)])
    func manyBytesAreSeveral(count: Int, dimension: Int, document: Int) {
        let points = points(count, dimension: dimension, document: document)
        let parts = Array(VectorRequests(points))
        #expect(parts.flatMap { $0.map(\.id) } == points.map(\.id))
        #expect(parts.allSatisfy { $0.count * (13 * dimension + document) <= 32 << 20 })
    }

    @Test(arguments: [("a..b", true), ("10.0.0.1", true), ("a.b", false), ("1.2.3", false), ("1.2.3.400", false)])
    func namesThatChromaRefuses(name: String, isRefused: Bool) {
        #expect(ChromaVectorStore.refuses(name) == isRefused)
    }
}
