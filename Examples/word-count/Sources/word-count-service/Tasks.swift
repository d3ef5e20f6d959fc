import ChardAI

struct CountWords: RunnableTask {
    static let name = "data.processing.count_words"
    static let options = TaskOptions(queue: "processing")

    var text: String

    func run(_ context: TaskContext) async throws -> Int { text.split(whereSeparator: \.isWhitespace).count }
}

struct AddUp: RunnableStep {
    static let name = "data.processing.add_up"
    static let options = TaskOptions(queue: "processing")

    func run(_ counts: [Int], _ context: TaskContext) async throws -> Int {
        context.logger.info("adding up", metadata: ["texts": "\(counts.count)"])
        return counts.reduce(0, +)
    }
}
