import ChardAITesting
import Testing

@testable import ChardTenantStore

struct EnvironmentVectorStoreTests {
    private let server = MemoryVectorStore("one")

    @Test func environmentsSeeOnlyTheirOwnCollections() async throws {
        let stores = [nil, "qa", "qa-2"].map { EnvironmentVectorStore(server, environment: $0) }
        for (number, store) in stores.enumerated() {
            let wanted = VectorCollection(name: "docs", dimension: 1, metric: .cosine)
            #expect(try await store.create(wanted) == wanted)
            try await store.upsert([VectorPoint(id: "\(number)", vector: [1])], into: "docs")
        }
        #expect(try await server.collections().map(\.name) == ["chard-env.qa-2.docs", "chard-env.qa.docs", "docs"])
        for (number, store) in stores.enumerated() {
            #expect(try await store.collections().map(\.name) == ["docs"])
            #expect(try await store.describe("docs")?.name == "docs")
            #expect(try await store.ids(in: "docs") == ["\(number)"])
        }
        #expect(try await stores[1].deleteCollection("docs"))
        #expect(try await stores[0].count("docs") == 1)
    }

    @Test func aNameCannotReachIntoAnotherEnvironment() async {
        let store = EnvironmentVectorStore(server, environment: nil)
        let error = await #expect(throws: VectorError.self) { try await store.describe("chard-env.qa.docs") }
        #expect(error?.kind == .badName)
    }
}
