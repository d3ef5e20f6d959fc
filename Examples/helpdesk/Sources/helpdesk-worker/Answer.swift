import ChardAI

/// Has a model answer a question from the three nearest articles.
struct Answer: RunnableTask {
    static let name = "ai.inference.answer"
    static let parameterStyle = ParameterStyle.snakeCase

    var tenantID: Int
    var question: String
    var model: String

    struct Reply: Codable {
        var text: String
        /// The IDs of the articles.
        var sources: [String]
    }

    func run(_ context: TaskContext) async throws -> Reply {
        let matches = try await context.tenant(tenantID).articles.search(question, limit: 3)
        let reply = try await context.inference.generate(
            question,
            model: model,
            system: "Answer from these articles:\n" + matches.map(\.text).joined(separator: "\n"),
            options: ["num_predict": 200]
        )
        return Reply(text: reply.text, sources: matches.map(\.id))
    }
}
