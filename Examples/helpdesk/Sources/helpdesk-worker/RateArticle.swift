import ChardAI

/// Stores a reader's rating in the table of migrations/001_ratings.sql, and returns the article's ratings so far.
struct RateArticle: RunnableTask {
    static let name = "data.processing.rate_article"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int
    var articleID: String
    var stars: Int

    struct Ratings: Codable, Equatable {
        var count: Int
        var average: Double
    }

    func run(_ context: TaskContext) async throws -> Ratings {
        try await context.tenant(tenantID).transaction("rate") { transaction in
            let article = try await transaction.article(articleID)
            try await transaction.execute("INSERT INTO ratings (article, stars) VALUES (\(article.id), \(stars))")
            return try await transaction.query(
                "SELECT count(*), avg(stars) AS average FROM ratings WHERE article = \(article.id)",
                as: Ratings.self
            )[0]
        }
    }
}
