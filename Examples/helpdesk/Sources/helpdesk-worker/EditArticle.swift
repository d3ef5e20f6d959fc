import ChardAI

/// Appends a paragraph to an article, and returns its new text.
///
/// If indexing fails, the task starts again. Its transaction has committed by then, so it only returns its result.
struct EditArticle: RunnableTask {
    static let name = "data.processing.edit_article"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int
    var articleID: String
    var paragraph: String

    func run(_ context: TaskContext) async throws -> String {
        let tenant = context.tenant(tenantID)
        let edited = try await tenant.transaction("edit") { transaction in
            var article = try await transaction.article(articleID)
            article.text += "\n" + paragraph
            try await transaction.put(article, key: article.key)
            return article
        }
        // Another task may have edited it since.
        let current = try await tenant.get(Article.self, key: edited.key) ?? edited
        try await tenant.articles.index([current.document])
        return edited.text
    }
}
