import ChardAI

/// Reports whether a tenant's articles can be read. The queue `health` has no retries, so it fails while their server is down.
struct CheckTenant: RunnableTask {
    static let name = "system.health.tenant"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int

    func run(_ context: TaskContext) async throws -> [String: Bool] {
        let rows = try await context.tenant(tenantID).list(Article.self, prefix: Article.prefix, limit: 1)
        return ["has_articles": !rows.isEmpty]
    }
}
