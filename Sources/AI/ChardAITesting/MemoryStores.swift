import ChardAI
import ChardAIClients
import ChardBuiltinTasks
import ChardTenantStore

/// Replaces a worker's databases and model servers in tests. Vectors are always in memory, and rows are by default.
struct MemoryStores: TaskStores {
    /// The length of the vectors that `embed` returns.
    private static let dimension = 384

    /// Responds to a prompt in place of a language model.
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

    /// Embeds each text as a bag of words, so that texts with words in common are near each other.
    func embed(_ texts: [String], model: String?, isBulk: Bool, owner: String) throws -> [[Float]] {
        if let index = texts.firstIndex(where: \.isEmpty) { throw ExceptionRecord.valueError("text \(index) is empty") }
        return texts.map { text in
            var vector = [Float](repeating: 0, count: Self.dimension)
            for word in text.lowercased().split(whereSeparator: { !$0.isLetter && !$0.isNumber }) {
                vector[Self.stableHash(of: word) % Self.dimension] += 1
            }
            return vector
        }
    }

    /// A polynomial hash that, unlike `hashValue`, is the same in every process.
    private static func stableHash(of word: Substring) -> Int {
        word.utf8.reduce(0) { hash, byte in (hash * 257 + Int(byte)) % 1_000_003 }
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
