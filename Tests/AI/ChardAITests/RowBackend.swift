import ChardAITesting
import Foundation

/// Where a test's rows are. The stores in memory must behave as PostgreSQL does.
enum RowBackend {
    case memory, postgres

    static let url = ProcessInfo.processInfo.environment["CHARD_TEST_POSTGRES_1"]
    static let all: [RowBackend] = url == nil ? [.memory] : [.memory, .postgres]

    func with(_ body: (TestStores) async throws -> Void) async throws {
        guard self == .postgres, let url = Self.url else { return try await body(TestStores()) }
        try await TestStores.withPostgres(url) { try await body($0) }
    }
}
