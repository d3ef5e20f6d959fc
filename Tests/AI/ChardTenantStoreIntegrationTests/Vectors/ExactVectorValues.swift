import ChardAIClients
import Testing

@testable import ChardTenantStore

extension VectorServerTests {
    /// Values that a store, or Swift, would round or merge.
    @Suite(.serialized)
    struct ExactVectorValues {
        private static let composed = "\u{E9}"
        private static let decomposed = "e\u{301}"

        private static func use(
            _ server: VectorServers.Server,
            _ body: (Vectors, String) async throws -> Void
        )
            async throws
        {
            let options = VectorsOptions(layout: VectorLayout(routing: .md5Modulo, stores: [server.rawValue]))
            let store = try VectorServers.store(server)
            let vectors = Vectors([store], options: options, coordination: nil, logger: VectorServers.logger)
            let name = VectorServers.name()
            try await body(vectors, name)
            try await vectors.deleteCollection(name)
        }

        private static func check(
            _ values: [VectorValue],
            bounds: [VectorValue],
            _ server: VectorServers.Server
        )
            async throws
        {
            try await use(server) { vectors, name in
                let points = values.enumerated().map { VectorPoint(id: "p\($0)", vector: [1], metadata: ["n": $1]) }
                try await vectors.upsert(points, into: name)
                #expect(try await vectors.points(points.map(\.id), in: name) == points)
                let lists: [VectorFilter] = [.among("n", bounds), .notAmong("n", bounds)]
                for filter in lists
                    + bounds.flatMap({ bound in VectorComparison.allCases.map { $0.filter("n", bound) } })
                {
                    let found = Set(try await vectors.search([1], in: name, limit: 100, where: filter).map(\.id))
                    #expect(found == Set(points.filter { filter.matches($0.metadata) }.map(\.id)), "\(filter)")
                }
            }
        }

        @Test(arguments: VectorStoreConformance.stores)
        func largeIntegers(server: VectorServers.Server) async throws {
            let bounds: [VectorValue] = [
                .int(1 << 53 + 1), .int(1 << 55 - 1), .double(0x1p55), .int(.max), .int(.min), .double(-1e19),
            ]
            let others: [VectorValue] = [
                .int(1 << 53), .double(0x1p53), .int(1 << 55), .int(1 << 55 + 1), .int(.max - 1), .double(0x1p63),
                .int(.min + 1), 0,
            ]
            try await Self.check(bounds + others, bounds: bounds, server)
        }

        @Test(arguments: VectorStoreConformance.stores)
        func longDoubles(server: VectorServers.Server) async throws {
            let middle = 1_767_225_600.123_456_7
            let values = (0..<12).map { middle + Double($0) * middle.ulp }
            let rounded = try #require(values.first { !DoubleSpelling.isStable($0) })
            let bounds = [rounded.nextDown, rounded, rounded.nextUp].map(VectorValue.double)
            try await Self.check(values.map(VectorValue.double), bounds: bounds, server)
        }

        @Test(arguments: VectorStoreConformance.stores)
        func textsThatDifferOnlyInNormalization(server: VectorServers.Server) async throws {
            try await Self.use(server) { vectors, name in
                let ids = [Self.composed, Self.decomposed]
                let points = ids.map { VectorPoint(id: $0, vector: [1], metadata: [$0: .int($0.utf8.count)]) }
                try await vectors.upsert(points, into: name)
                #expect(try await vectors.points(ids + ids, in: name) == points + points)
                #expect(try await vectors.search([1], in: name, limit: 5).count == 2)
                let moved = VectorPoint(id: Self.composed, vector: [1], metadata: [Self.decomposed: 7])
                try await vectors.upsert([moved], into: name)
                #expect(try await vectors.points([Self.composed], in: name) == [moved])
                #expect(try await vectors.search([1], in: name, limit: 5, where: .atLeast(Self.composed, 0)).isEmpty)
            }
        }

        /// Chroma pages by offset, so each deletion shifts the records that are still to come.
        @Test(arguments: VectorStoreConformance.stores)
        func aScanMissesNothingWhileOthersDelete(server: VectorServers.Server) async throws {
            try await Self.use(server) { vectors, name in
                let points = (0..<40).map { VectorPoint(id: "p\($0)", vector: [1]) }
                try await vectors.upsert(points, into: name)
                var seen: [String] = []
                let isComplete = try await MoveStore(vectors.store(server.rawValue)).scan(name, page: 6) { keys in
                    seen += keys.map(\.id)
                    try await vectors.delete(ids: keys.dropLast().map(\.id), from: name)
                    return []
                }
                #expect(isComplete)
                #expect(seen.sorted() == points.map(\.id).sorted())
            }
        }
    }
}
