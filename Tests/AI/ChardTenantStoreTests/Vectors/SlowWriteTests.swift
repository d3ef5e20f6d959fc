import ChardAIClients
import ChardAITesting
import Logging
import Testing

@testable import ChardTenantStore

struct SlowWriteTests {
    @Test func aWriteThatOutlastsARebalanceIsRepeatedOnTheNewStore() async throws {
        let before = VectorLayout(routing: .md5Modulo, stores: ["a"])
        let after = VectorLayout(routing: .md5Modulo, stores: ["b"])
        let cluster = VectorCluster("a", "b")
        let old = cluster.stores[0]
        let new = cluster.stores[1]
        // The mover has copied the point before the slow deletion reaches it.
        for store in [old, new] {
            _ = try await store.create(VectorCollection(name: "docs", dimension: 1, metric: .cosine))
            try await store.upsert([VectorPoint(id: "x", vector: [1])], into: "docs")
        }

        let coordination = MemoryCoordination()
        var slow = MeddlingStore(base: old, name: "a")
        slow.afterDeleting = { _, _ in
            _ = try await coordination.announce(after, after: before, delay: .zero)
            _ = try await coordination.finish(after)
        }
        var options = VectorsOptions(layout: before)
        options.callTimeout = .zero
        options.stateLifetime = .zero
        let vectors = Vectors([slow, new], options: options, coordination: coordination, logger: Logger(label: "test"))

        try await vectors.delete(ids: ["x"], from: "docs")
        #expect(try await new.count("docs") == 0)
    }
}
