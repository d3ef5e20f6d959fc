import ChardAI

/// Embeds all of a tenant's articles again, and returns their number.
///
/// After a crash, it resumes behind its last page.
struct Reindex: RunnableTask {
    static let name = "ai.training.reindex"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int

    struct Position: Codable {
        var lastKey: String?
        var count = 0
    }

    func run(_ context: TaskContext) async throws -> Int {
        let tenant = context.tenant(tenantID)
        var position = try await context.lastCheckpoint(as: Position.self) ?? Position()
        while true {
            let page = try await tenant.list(Article.self, prefix: Article.prefix, after: position.lastKey)
            guard let last = page.last else { return position.count }
            try await tenant.articles.index(page.map(\.value.document))
            position = Position(lastKey: last.key, count: position.count + page.count)
            try await context.checkpoint(position)
        }
    }
}
