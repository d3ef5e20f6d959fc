import CeleryWorker
import Foundation

/// The session of `agents.count`.
struct Counter: Codable {
    var count = 0
    /// The tasks' numbers, in the order in which they wrote.
    var numbers: [Int] = []
}

/// Increments a counter in the task's session, exactly once even if the message is redelivered.
struct Count: RunnableTask {
    static let name = "agents.count"

    var session_id: String
    var number: Int
    /// Files to wait for before and after the write, so that a test can stop the worker there.
    var before: String?
    var after: String?

    func run(_ context: TaskContext) async throws -> Int {
        try await wait(for: before)
        let counter = try await context.session.update(default: Counter()) { counter in
            counter.count += 1
            counter.numbers.append(number)
        }
        try await wait(for: after)
        return counter.value.count
    }

    private func wait(for path: String?) async throws {
        while let path, !FileManager.default.fileExists(atPath: path) { try await Task.sleep(for: .milliseconds(20)) }
    }
}

/// Reads the counter in the task's session.
struct Peek: RunnableTask {
    static let name = "agents.peek"

    var session_id: String

    func run(_ context: TaskContext) async throws -> Int? {
        try await context.session.read(as: Counter.self)?.value.count
    }
}
