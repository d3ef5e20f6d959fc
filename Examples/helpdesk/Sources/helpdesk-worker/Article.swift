import ChardAI

struct Article: Codable, Equatable {
    /// All keyed rows of a tenant share one table, so a prefix tells the kinds apart.
    static let prefix = "article/"

    var id: String
    var title: String
    var text: String

    var key: String { Self.prefix + id }
    var document: Tenant.Document { Tenant.Document(id: id, text: text, metadata: ["title": title]) }
}

extension Tenant {
    var articles: Collection { collection("articles") }
}

extension Tenant.Transaction {
    func article(_ id: String) async throws -> Article {
        guard let article = try await get(Article.self, key: Article.prefix + id) else {
            throw ExceptionRecord.valueError("there is no article \(id)")
        }
        return article
    }
}
