import ChardAI
import ChardAIClients
import ChardBuiltinTasks
import ChardTenantStore

/// Stands in for a worker's servers.
struct MemoryStores: TaskStores {
    private static let dimension = 384

    private let model: @Sendable (String) async throws -> String
    let rows: any RowStore
    let vectorStore = MemoryVectorStore("memory")
    private let collections: Vectors

    init(rows: any RowStore = MemoryRows(), model: @escaping @Sendable (String) async throws -> String) {
        self.rows = rows
        self.model = model
        collections = Vectors(
            [vectorStore],
            options: VectorsOptions(layout: VectorLayout(routing: .md5Modulo, stores: ["memory"], spread: [])),
            coordination: nil,
            logger: .errorsOnly
        )
    }

    func rows(for queue: String) -> any RowStore { rows }

    func vectors() -> Vectors { collections }

    /// Counts each word in a dimension that its hash selects.
    func embed(_ texts: [String], model: String?, owner: String) throws -> [[Float]] {
        if let index = texts.firstIndex(where: \.isEmpty) { throw ExceptionRecord.valueError("text \(index) is empty") }
        return texts.map { text in
            var vector = [Float](repeating: 0, count: Self.dimension)
            for word in text.lowercased().split(whereSeparator: { !$0.isLetter && !$0.isNumber }) {
                vector[word.utf8.reduce(0) { ($0 * 257 + Int($1)) % 1_000_003 } % Self.dimension] += 1
            }
            return vector
        }
    }

    func complete(_ request: ModelRequest, owner: String) async throws -> ModelCompletion {
        let lines =
            switch request.input {
            case .prompt(let prompt, let system): [system, prompt].compactMap(\.self)
            case .messages(let messages): messages.map(\.content)
            }
        return ModelCompletion(text: try await model(lines.joined(separator: "\n")), finishReason: "stop")
    }
}
