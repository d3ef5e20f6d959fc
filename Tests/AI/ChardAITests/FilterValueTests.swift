import ChardAITesting
import Foundation
import Testing

struct FilterValueTests {
    struct Order: Codable {
        var product: String
        var placed: Date
    }

    let tenant = TestStores().tenant(7)
    let product = "tea"
    let year = 2026

    @Test func metadataAndConditionsTakeVariables() async throws {
        let notes = tenant.collection("notes")
        try await notes.index([
            Tenant.Document(id: "a", text: "one", metadata: ["product": product, "year": year, "ref": "r-\(year)"]),
            Tenant.Document(id: "b", text: "one", metadata: ["product": "milk", "year": year - 9, "new": true]),
            Tenant.Document(id: "c", text: "one", metadata: ["ref": "r-\(year)"]),
        ])
        let products = [product, "coffee"]
        #expect(try await notes.search("one", where: ["product": product]).map(\.id) == ["a"])
        #expect(try await notes.search("one", where: ["product": ["$in": products]]).map(\.id) == ["a"])
        #expect(try await notes.search("one", where: ["ref": "r-\(year)"]).count == 2)
        let either = try await notes.search("one", where: ["$or": [["product": product], ["year": ["$lt": year]]]])
        #expect(Set(either.map(\.id)) == ["a", "b"])
        try await notes.delete(where: ["year": ["$gte": year], "product": product])
        #expect(try await notes.count() == 2)
    }

    @Test func rowsAreFilteredByVariables() async throws {
        let now = Date()
        try await tenant.insert([Order(product: product, placed: now), Order(product: "milk", placed: now)])
        let rows = try await tenant.rows(of: Order.self, containing: ["product": product, "placed": now])
        #expect(rows.map(\.value.product) == [product])
    }
}
