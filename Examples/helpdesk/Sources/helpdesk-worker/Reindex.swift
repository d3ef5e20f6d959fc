import ChardAI

/// Embeds all of a tenant's articles again, and returns the number of rows that it read.
///
/// After a crash, it resumes behind its last page.
struct Reindex: RunnableTask {
    static let name = "ai.training.reindex"

    var tenantID: Int

    enum CodingKeys: String, CodingKey {
        case tenantID = "tenant_id"
    }

    struct Position: Codable {
        var lastRow: Int?
        var count = 0
    }

    func run(_ context: TaskContext) async throws -> Int {
        let tenant = context.tenant(tenantID)
        var position = try await context.lastCheckpoint(as: Position.self) ?? Position()
        while true {
            let page = try await tenant.rows(
                of: ArticleRow.self,
                containing: ArticleRow.filter,
                after: position.lastRow
            )
            guard let last = page.last else { return position.count }
            // Of two versions of an article, the later one counts.
            let latest = Dictionary(page.map { ($0.value.article.id, $0.value.article) }) { $1 }
            try await tenant.articles.index(latest.values.map(\.document))
            position = Position(lastRow: last.id, count: position.count + page.count)
            try await context.checkpoint(position)
        }
    }
}
