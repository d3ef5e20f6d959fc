import ChardAITesting
import Testing

@Suite struct CollectionTests {
    private let stores = TestStores()
    private var notes: Tenant.Collection { stores.tenant(7).collection("notes") }
    private var neighbour: Tenant.Collection { stores.tenant(8).collection("notes") }

    init() async throws {
        let documents = (2019...2021).map {
            Tenant.Document(id: "\($0)", text: "tea of \($0)", metadata: ["year": .int($0)])
        }
        for collection in [notes, neighbour] { try await collection.index(documents) }
    }

    @Test func documentsAreReadInTheOrderOfTheirIDs() async throws {
        let found = try await notes.documents(ids: ["2021", "missing", "2019"])
        #expect(found.map(\.text) == ["tea of 2021", "tea of 2019"])
        #expect(found.map(\.metadata) == [["year": 2021], ["year": 2019]])
        #expect(found.allSatisfy { $0.vector?.isEmpty == false })
        #expect(try await notes.documents(ids: []).isEmpty)
    }

    @Test func aFilterDeletesOnlyThisTenantsMatches() async throws {
        try await notes.delete(where: ["year": ["$lt": 2021]])
        #expect(try await notes.search("tea").map(\.id) == ["2021"])
        #expect(try await [notes.count(), neighbour.count()] == [1, 3])
    }

    @Test(arguments: [[:], ["year": [:]], ["$or": [["year": 2019], [:]]]] as [CeleryMap])
    func anEmptyFilterDeletesNothing(conditions: CeleryMap) async throws {
        let error = await #expect(throws: ExceptionRecord.self) { try await notes.delete(where: conditions) }
        #expect(error?.message.first?.stringValue?.contains("drop the collection") == true)
        #expect(try await notes.count() == 3)
    }

    @Test func aDroppedCollectionIsEmptyAndCanBeUsedAgain() async throws {
        for _ in 0..<2 { try await notes.drop() }
        #expect(try await [notes.count(), neighbour.count()] == [0, 3])
        #expect(try await notes.documents(ids: ["2019"]).isEmpty)
        try await notes.delete(where: ["year": 2019])
        try await notes.index([.init(id: "a", text: "another dimension", vector: [1, 0])])
        #expect(try await notes.count() == 1)
    }
}
