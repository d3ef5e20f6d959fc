import ChardAITesting
import Testing

@Suite struct KeyedRowTests {
    @Test(arguments: RowBackend.all) func aKeyIsUniqueForItsTenant(backend: RowBackend) async throws {
        try await backend.with { stores in
            let reading = TenantTests.Reading()
            try await stores.tenant(7).put(TenantTests.Reading(), key: "a")
            try await stores.tenant(7).put(reading, key: "a")
            try await stores.tenant(8).put("other", key: "a")
            #expect(try await stores.tenant(7).get(TenantTests.Reading.self, key: "a") == reading)
            for _ in 0..<2 { try await stores.tenant(7).delete(key: "a") }
            #expect(try await stores.tenant(7).get(TenantTests.Reading.self, key: "a") == nil)
            #expect(try await stores.tenant(8).get(String.self, key: "a") == "other")
        }
    }

    @Test(arguments: RowBackend.all) func pagesFollowTheBytesOfTheKeys(backend: RowBackend) async throws {
        try await backend.with { stores in
            let tenant = stores.tenant(7)
            let inside = ["n/", "n/%", "n/Z", "n/a", "n/e\u{301}", "n/é", "n/\u{10FFFF}", "n/\u{10FFFF}x"]
            for (number, key) in (inside + ["n", "n0", "m/'; --"]).enumerated() {
                try await tenant.put(number, key: key)
            }
            var found: [(key: String, value: Int)] = []
            for _ in 0..<4 { found += try await tenant.list(Int.self, prefix: "n/", after: found.last?.key, limit: 3) }
            #expect(found.map(\.value) == Array(inside.indices))
            #expect(try await tenant.list(Int.self, prefix: "n/\u{10FFFF}", after: "a").map(\.value) == [6, 7])
            #expect(try await tenant.list(Int.self).count == 11)
        }
    }

    @Test(arguments: RowBackend.all) func badInputIsAValueError(backend: RowBackend) async throws {
        try await backend.with { stores in
            let tenant = stores.tenant(7)
            try await tenant.put("text", key: String(repeating: "k", count: 1_024))
            let calls: [() async throws -> Void] = [
                { try await tenant.put(1, key: String(repeating: "k", count: 1_025)) },
                { try await tenant.put(1, key: "a\0") },
                { try await tenant.put("a\0", key: "a") },
                { try await tenant.put(Double.nan, key: "a") },
                { _ = try await tenant.list(String.self, limit: 0) },
                { _ = try await tenant.list(Int.self) },
            ]
            for call in calls {
                let error = await #expect(throws: ExceptionRecord.self) { try await call() }
                #expect(error?.type == "ValueError", "\(String(describing: error))")
            }
        }
    }
}
