import ChardAITesting
import Logging
import Testing

@testable import ChardTenantStore

/// What a rebalance does when a collection cannot be moved, or is not where the layout says.
struct VectorMoveSafetyTests {
    private static let onA = VectorLayout(routing: .md5Modulo, stores: ["a"])
    private static let onB = VectorLayout(routing: .md5Modulo, stores: ["b"])
    private let cluster = VectorCluster("a", "b")
    private var a: MemoryVectorStore { cluster.stores[0] }
    private var b: MemoryVectorStore { cluster.stores[1] }

    init() async throws {
        for name in ["docs", "more"] {
            try await cluster.worker(Self.onA).upsert((0..<20).map { point($0) }, into: name)
        }
    }

    /// Moves everything to `b`, and expects a failure that says this.
    private func expectFailure(_ words: String, first: MeddlingStore? = nil, second: MeddlingStore? = nil) async {
        let vectors = Vectors(
            [first ?? MeddlingStore(base: a, name: "a"), second ?? MeddlingStore(base: b, name: "b")],
            options: cluster.worker(Self.onB).options,
            coordination: cluster.coordination,
            logger: Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
        )
        let error = await #expect(throws: VectorError.self) { try await VectorRebalance(vectors).run() }
        #expect(error?.description.contains(words) == true, "\(error?.description ?? "")")
    }

    private func expectNothingChanged() async throws {
        #expect(try await cluster.coordination.state(adopting: Self.onB) == VectorLayoutState(inForce: Self.onA))
        for name in ["docs", "more"] { #expect(try await a.count(name) == 20) }
    }

    @Test func aCollectionWithOtherSettingsStopsTheMove() async throws {
        _ = try await b.create(VectorCollection(name: "docs", dimension: 3, metric: .dot))
        await expectFailure("differs in metric")
        try await expectNothingChanged()
        #expect(try await b.collections().map(\.name) == ["docs"])
    }

    @Test func aDifferentRecordWithTheSameIDStopsTheMove() async throws {
        _ = try await b.create(VectorCollection(name: "docs", dimension: 3, metric: .cosine))
        try await b.upsert([point(19, version: 1)], into: "docs")
        await expectFailure("b also has record \"p19\", with a difference in document")
        try await expectNothingChanged()
        #expect(try await b.points(["p19"], in: "docs") == [point(19, version: 1)])
    }

    @Test func twoNamesForOneDatabaseStopTheMove() async throws {
        await expectFailure("are the same database", second: MeddlingStore(base: a, name: "b"))
        try await expectNothingChanged()
    }

    @Test func aDamagedCopyLeavesTheWholeSource() async throws {
        let damaging = MeddlingStore(
            base: b,
            name: "b",
            afterAdding: { [b] points, name in
                guard name == "docs", points.contains(point(9)) else { return }
                try await b.upsert([point(9, version: 1)], into: name)
            }
        )
        await expectFailure("the copy of record \"p9\" on b differs in document", second: damaging)
        #expect(try await a.count("docs") == 20)
        #expect(try await a.describe("more") == nil)
        let worker = cluster.worker(Self.onB)
        #expect(try await worker.points((0..<20).map { "p\($0)" }, in: "docs") == (0..<20).map { point($0) })
        _ = try await VectorRebalance(worker).run()
        #expect(try await b.count("docs") == 20)
    }

    @Test func steadyWritesEndTheMove() async throws {
        let refilled = MeddlingStore(
            base: a,
            name: "a",
            afterDeleting: { [a] ids, name in
                try await a.upsert([VectorPoint(id: ids[0] + "+", vector: vector(1))], into: name)
            }
        )
        await expectFailure("new records keep arriving on a", first: refilled)
        #expect(try await a.count("docs") > 0)
    }

    @Test func strandedPointsAreFoundWithoutALayout() async throws {
        let spread = VectorLayout(routing: .md5Modulo, stores: ["a", "b"], spread: ["*"])
        let options = cluster.worker(spread).options
        let stores = cluster.stores.map { MeddlingStore(base: $0, name: $0.name) }
        let logger = Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
        let vectors = Vectors(stores, options: options, coordination: MemoryCoordination(), logger: logger)
        func misplaced() async throws -> Int {
            let status = try await VectorStatus.of(vectors, countingMisplaced: true)
            return status.stores.flatMap(\.collections).compactMap(\.misplaced).reduce(0, +)
        }
        try await vectors.upsert((20..<30).map { point($0) }, into: "docs")
        let before = try await misplaced()
        #expect(before > 0)
        #expect(try await VectorRebalance(vectors).run().movedPoints == before)
        #expect(try await misplaced() == 0)
        #expect(try await vectors.count("docs") == 30)
        #expect(try await VectorRebalance(vectors).run().wasNeeded == false)
    }

    @Test func aStrandedRecordNeverReplacesTheOneInUse() async throws {
        _ = try await b.create(VectorCollection(name: "docs", dimension: 3, metric: .cosine))
        try await b.upsert([point(3, version: 1)], into: "docs")
        await #expect(throws: VectorError.self) { try await VectorRebalance(cluster.worker(Self.onA)).run() }
        #expect(try await a.points(["p3"], in: "docs") == [point(3)])
        #expect(try await b.count("docs") == 1)
    }
}
