import ChardAI

/// Stores a new version of articles, and makes them searchable. The rows keep earlier versions.
struct AddArticles: RunnableTask {
    static let name = "data.processing.add_articles"

    var tenantID: Int
    var articles: [Article]

    enum CodingKeys: String, CodingKey {
        case tenantID = "tenant_id"
        case articles
    }

    func run(_ context: TaskContext) async throws -> Int {
        let tenant = context.tenant(tenantID)
        try await tenant.insert(articles.map { ArticleRow(article: $0) })
        try await tenant.articles.index(articles.map(\.document))
        return articles.count
    }
}
