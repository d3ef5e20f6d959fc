import ChardAITesting
import Testing

/// A task edits rows by inserting and deleting, and is repeated.
@Suite struct ReplacedRowTests {
    enum Step { case read, insert, delete }

    private static let orders: [[Step]] = [[.read, .insert, .delete], [.read, .delete, .insert]]

    @Test(arguments: RowBackend.all, orders)
    func theNewRowsRemainWhereverTheTaskStops(backend: RowBackend, steps: [Step]) async throws {
        try await backend.with { stores in
            // Every pair of places at which the first two attempts can stop.
            for id in 0..<9 {
                let stops = [id / 3 + 1, id % 3 + 1]
                try await stores.tenant(id).insert(["old note"])
                try await stores.run { context in
                    let tenant = context.tenant(id)
                    var old: [Int] = []
                    for step in steps.prefix(context.retries < 2 ? stops[context.retries] : 3) {
                        switch step {
                        case .read:
                            old = try await tenant.rows(of: String.self).filter { $0.value != "audit" }.map(\.id)
                        case .insert: try await tenant.insert(["new note", "audit"])
                        case .delete: try await tenant.delete(rows: old)
                        }
                    }
                    if context.retries < 2 { throw context.retry() }
                }
                #expect(try await stores.values(String.self, of: id) == ["new note", "audit"], "stops: \(stops)")
            }
        }
    }

    @Test(arguments: RowBackend.all) func aTaskStillDeletesItsScratchRows(backend: RowBackend) async throws {
        try await backend.with { stores in
            try await stores.run { context in
                let tenant = context.tenant(7)
                try await tenant.insert(["scratch"])
                if context.retries == 0 { throw context.retry() }
                let rows = try await tenant.rows(of: String.self)
                #expect(rows.count == 1)
                try await tenant.delete(rows: rows.map(\.id))
                if context.retries == 1 { throw context.retry() }
            }
            #expect(try await stores.values(String.self).isEmpty)
        }
    }

    @Test(arguments: RowBackend.all) func rowsThatOthersDeletedDoNotComeBack(backend: RowBackend) async throws {
        try await backend.with { stores in
            try await stores.run { context in
                try await context.tenant(7).insert(["note"])
                guard context.retries == 0 else { return }
                try await stores.tenant(7).delete(rows: stores.tenant(7).rows(of: String.self).map(\.id))
                throw context.retry()
            }
            #expect(try await stores.values(String.self).isEmpty)
        }
    }
}
