import ChardAI

struct Article: Codable, Equatable {
    var id: String
    var title: String
    var text: String

    var document: Tenant.Document { Tenant.Document(id: id, text: text, metadata: ["title": .string(title)]) }
}

/// An article as a row. All rows of a tenant share one table, so `kind` tells them apart.
struct ArticleRow: Codable {
    static let filter: CeleryMap = ["kind": "article"]

    var kind = "article"
    var article: Article
}

extension Tenant {
    var articles: Collection { collection("articles") }
}
