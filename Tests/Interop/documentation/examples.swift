// What the examples of the manual take for granted: test_docs_examples.py compiles them together with this.
import CeleryWorker

struct Add: RunnableTask {
    static let name = "math.add"
    var x: Int
    var y: Int?
    func run(_ context: TaskContext) async throws -> Int { x + (y ?? 0) }
}

struct Step: Codable { var current: Int, total: Int }
struct Note: Codable { var text: String }
struct Remember: RunnableTask {
    static let name = "data.processing.remember"
    var tenantID: Int
    var noteID: String
    var text: String
    func run(_ context: TaskContext) async throws {}
}
struct Pay: RunnableTask {
    static let name = "data.processing.pay"
    var tenantID: Int
    var account: Int
    var amount: Int
    func run(_ context: TaskContext) async throws -> Int? { nil }
}
struct StorageTimeout: Error {}

struct Append: CeleryTask {
    typealias Output = Void
    static let name = "files.append"
    var line: String
    var path: String
}
final class LineFiles: Sendable {
    func append(_ line: String, to path: String) throws {}
}

struct Fetch: CeleryTask {
    typealias Output = String
    static let name = "web.fetch"
    var url: String
}
struct Resize: CeleryTask {
    typealias Output = String
    static let name = "images.resize"
    var image: String
    var width: Int
}
struct Publish: CeleryTask {
    typealias Output = Void
    static let name = "albums.publish"
    var album: String
}
struct Alarm: CeleryTask {
    typealias Output = Void
    static let name = "alarm"
    var id: String
}
struct Count: CeleryTask {
    typealias Output = Int
    static let name = "texts.count"
    var text: String
}
struct Sum: CeleryTask {
    typealias Output = Int
    static let name = "math.sum"
    var numbers: [Int]
}

let url = "https://example.org/a.png"
let parts = ["one", "two"]
let header: [Signature] = []
let body = Sum.s()
let error: any Error = StorageTimeout()

struct Bank: Sendable {
    struct Timeout: Error {}
    func charge(_ order: Int) async throws -> String { "" }
    func receipt(of order: Int) async throws -> String? { nil }
}
let bank = Bank()
let order = 42
