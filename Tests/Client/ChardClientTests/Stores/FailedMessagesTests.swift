import CeleryProtocol
import ChardTestSettings
import OrderedCollections
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

@Suite(.enabled(if: StoreUnderTest.available.contains(.redis)))
struct FailedMessagesTests {
    private func use(_ body: (Celery, FailedMessages) async throws -> Void) async throws {
        var configuration = try ServersUnderTest.configuration(queue: QueueSettings(name: "unused"))
        configuration.resultBackend.keyPrefix = TaskID.make()
        configuration.resultBackend.expires = .seconds(600)
        let celery = Celery(configuration: configuration)
        defer { celery.close() }
        try await body(celery, try #require(celery.failedMessages))
    }

    private func keep(
        _ id: String,
        size: Int = 1,
        tenant: CeleryValue = nil,
        at time: Double,
        in store: FailedMessages
    )
        async throws
    {
        let body = ArraySlice(repeating: UInt8(7), count: size)
        let message = StoredMessage.encode(exchange: "", routingKey: "q", properties: [0, 0], body: body, keys: nil)
        let arguments = FlowArguments(args: [tenant], kwargs: [:], parameters: ["tenant_id"])
        try await store.keep(message, of: id, tenant: FailedMessages.tenant(of: arguments), at: time)
    }

    private func kept(among ids: String..., in store: FailedMessages) async throws -> [String] {
        var found: [String] = []
        for id in ids where try await store.message(of: id) != nil { found.append(id) }
        return found
    }

    @Test func theOldestMessagesMakeRoom() async throws {
        try await use { _, store in
            var store = store
            store.maxTotalSize = 35_000
            // A task that fails again counts once.
            for (time, id) in ["a", "b", "b", "b", "c"].enumerated() {
                try await keep(id, size: 10_000, at: Double(time), in: store)
            }
            #expect(try await kept(among: "a", "b", "c", in: store) == ["a", "b", "c"])
            try await keep("d", size: 20_000, at: 9.5, in: store)
            #expect(try await kept(among: "a", "b", "c", "d", in: store) == ["c", "d"])

            let last = try #require(try await store.message(of: "d"))
            #expect(last.time == 9.5 && last.message.deliveries.first?.body.count == 20_000)
        }
    }

    @Test func aMessageGoesWithItsResultOrItsTenant() async throws {
        try await use { celery, store in
            try await keep("expired", at: 0, in: store)
            for (id, tenant) in ["number": 7, "text": "7", "other": 77, "forgotten": nil] as CeleryMap {
                try await keep(id, tenant: tenant, at: 601, in: store)
            }
            try await store.removeAll(ofTenant: 7)
            try await celery.result("forgotten").forget()
            #expect(try await kept(among: "expired", "number", "text", "other", "forgotten", in: store) == ["other"])
        }
    }

    @Test func onlyOneOfTwoOperatorsSetsAMark() async throws {
        try await use { celery, _ in
            let marks = try #require(celery.resendMarks)
            let retry = ResendMarks.Mark(.retry, at: 1_800_000_000.123456)
            for _ in 0..<2 { #expect(try await marks.swap("a", from: nil, to: retry)) }
            #expect(try await !marks.swap("a", from: nil, to: ResendMarks.Mark(.requeue, at: 2)))
            #expect(try await marks.mark(of: "a") == retry)
            #expect(try await marks.swap("a", from: retry, to: nil))
            #expect(try await marks.mark(of: "a") == nil)
        }
    }
}
