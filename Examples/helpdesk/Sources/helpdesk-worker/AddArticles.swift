import ChardAI

/// Stores or replaces articles, and makes them searchable.
struct AddArticles: RunnableTask {
    static let name = "data.processing.add_articles"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int
    var articles: [Article]

    func run(_ context: TaskContext) async throws -> Int {
        let tenant = context.tenant(tenantID)
        for article in articles { try await tenant.put(article, key: article.key) }
        try await tenant.articles.index(articles.map(\.document))
        return articles.count
    }
}
