import ChardAIClients
import Synchronization
import Testing

@testable import ChardTenantStore

extension VectorServerTests {
    /// The limits of Chroma Cloud and of Qdrant's strict mode, as their documentation and source code state them.
    @Suite(.serialized)
    struct HostedVectorStores {
        private static let points = (0..<700).map {
            VectorPoint(id: "p\($0)", vector: [100, Float($0)], metadata: ["n": .int($0)])
        }

        private static func chromaCloud() async throws -> GuardedStore {
            try await GuardedStore(.chroma1) { path, body in
                let listed = path.split(separator: "limit=").dropFirst().first.flatMap { Int($0.prefix { $0 != "&" }) }
                let sizes = [body["ids"].elements.count, body["limit"].int, body["n_results"].int, listed]
                return sizes.contains { $0 ?? 0 > 300 } ? (422, "Quota exceeded") : nil
            }
        }

        @Test func workersStayWithinChromasQuota() async throws {
            try await Self.chromaCloud().use { vectors, name in
                let ids = Self.points.map(\.id)
                try await vectors.upsert(Self.points, into: name)
                #expect(try await vectors.points(ids, in: name).map(\.id) == ids)
                #expect(try await Set(vectors.store("guarded").ids(in: name)) == Set(ids))
                #expect(try await vectors.collections().contains { $0.name == name })
                #expect(try await vectors.search([1, 0], in: name, limit: 300).count == 300)
                let error = await #expect(throws: VectorError.self) {
                    try await vectors.search([1, 0], in: name, limit: 301)
                }
                #expect(error?.description.contains("Quota exceeded") == true)
                try await vectors.delete(ids: Array(ids[..<350]), from: name)
                try await vectors.delete(where: .less("n", 699), from: name)
                #expect(try await vectors.count(name) == 1)
            }
        }

        @Test func aMoveStaysWithinChromasQuota() async throws {
            try await Self.chromaCloud().use { vectors, name in
                try await vectors.upsert(Self.points, into: name)
                let store = try MoveStore(vectors.store("guarded"))
                var keys: [RecordKey] = []
                let isComplete = try await store.scan(name, page: vectors.options.movePage) { page in
                    keys += page
                    return []
                }
                #expect(isComplete && keys.count == Self.points.count)
                let records = try await store.records.records(keys, in: name)
                try await store.records.delete(keys, from: name)
                #expect(try await vectors.count(name) == 0)
                try await store.records.add(records, to: name, spelling: DoubleSpelling.allCases[0])
                #expect(try await vectors.count(name) == Self.points.count)
            }
        }

        /// Strict mode, for filters on one field of numbers. A new index replaces the field's index.
        private static func strictQdrant() async throws -> GuardedStore {
            let index = Mutex<String?>(nil)
            return try await GuardedStore(.qdrant) { _, body in
                if let kind = body["field_schema"].string { index.withLock { $0 = kind } }
                let filter = String(decoding: JSONOutput(body["filter"]).bytes, as: UTF8.self)
                let kinds = filter.contains("match") ? ["integer"] : ["float", "integer"]
                guard body["filter"] != .null, !kinds.contains(index.withLock { $0 } ?? "") else { return nil }
                let field = #""metadata."n"" of one of the following types: [\#(kinds.joined(separator: ", "))]"#
                return (400, "Index required but not found for \(field)")
            }
        }

        @Test func largeIntegersHideNoFractionsInStrictMode() async throws {
            let large = 1 << 60
            let values: [VectorValue] = [0.5, 1, .int(-large), .double(0x1p60)] + (-3...3).map { .int(large + $0) }
            let points = values.enumerated().map { VectorPoint(id: "p\($0)", vector: [1], metadata: ["n": $1]) }
            let bounds: [VectorValue] = [0.75, .int(large + 1), .int(-large), 0.5]
            let filters = bounds.flatMap { bound in VectorComparison.allCases.map { $0.filter("n", bound) } }
            try await Self.strictQdrant().use { vectors, name in
                for filter in filters + [.among("n", bounds), .notAmong("n", bounds)] {
                    try await vectors.upsert(points, into: name)
                    let expected = Set(points.filter { filter.matches($0.metadata) }.map(\.id))
                    for limit in [1, 20] {
                        let found = try await vectors.search([1], in: name, limit: limit, where: filter).map(\.id)
                        #expect(found == Array(expected.sorted().prefix(limit)), "\(filter)")
                    }
                    try await vectors.delete(where: filter, from: name)
                    let left = try await vectors.store("guarded").ids(in: name)
                    #expect(Set(left) == Set(points.map(\.id)).subtracting(expected), "\(filter)")
                }
            }
        }

        @Test func aFullQdrantNodeIsRetried() async throws {
            let full = try await GuardedStore(.qdrant) { _, body in
                body["points"] == .null ? nil : (507, "Insufficient storage")
            }
            try await full.use { vectors, name in
                let error = await #expect(throws: VectorError.self) {
                    try await vectors.upsert([Self.points[0]], into: name)
                }
                #expect(error?.isRetriable == true)
            }
        }
    }
}
