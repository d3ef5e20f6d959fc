import ChardAI

/// Reports whether a tenant's articles can be read. The queue `health` has no retries, so it fails while their server is down.
struct CheckTenant: RunnableTask {
    static let name = "system.health.tenant"

    var tenantID: Int

    enum CodingKeys: String, CodingKey {
        case tenantID = "tenant_id"
    }

    func run(_ context: TaskContext) async throws -> [String: Bool] {
        let rows = try await context.tenant(tenantID).list(Article.self, prefix: Article.prefix, limit: 1)
        return ["has_articles": !rows.isEmpty]
    }
}
