import CeleryWorker
import Foundation

/// Writes the order into a file, once in effect, however often it is started: a payment. Returns the id of the task that did.
struct Charge: RunnableTask {
    static let name = "examples.charge"

    var path: String
    var order: String
    /// Seconds from the payment until its answer.
    var delay: Double

    func run(_ context: TaskContext) async throws -> String {
        try await context.once("\(path)-\(order)", scope: .client) {
            try LineFiles().append("\(order) \(context.id)", to: path)
            try await Task.sleep(for: .seconds(delay))
            return context.id
        } inDoubt: {
            guard FileManager.default.fileExists(atPath: path) else { return nil }
            let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
            return lines.first { $0.hasPrefix("\(order) ") }.map { String($0.dropFirst(order.count + 1)) }
        }
    }
}
