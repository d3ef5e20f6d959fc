import CeleryProtocol
import ChardCompression
import ChardRedis
import ChardStores
import ChardTestSettings
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

/// States that Python workers have compressed (`result_compression`).
struct StoredPayloadTests {
    private let id = TaskID.make()

    /// As `celery.backends.base.compress_payload` makes it.
    private func compressed(_ text: String, _ format: Compression.Format = .zlib, type: String) throws -> [UInt8] {
        Array("\0celery-compressed\0\(type)\0".utf8) + (try Compression.compress(format, Array(text.utf8)[...]))
    }

    @Test func text() throws {
        let state = #"{"status": "SUCCESS", "result": 5}"#
        #expect(try StoredPayload.text(Array(state.utf8)) == Array(state.utf8))
        for (format, type) in [
            (Compression.Format.zlib, "application/x-gzip"), (.bzip2, "application/x-bz2"), (.zstd, "application/zstd"),
        ] {
            #expect(try StoredPayload.text(compressed(state, format, type: type)) == Array(state.utf8))
        }
        #expect(throws: CompressionError.self) { try StoredPayload.text(compressed(state, type: "x-brotli")) }
        #expect(throws: ResultTooLarge.self) {
            try StoredPayload.text(compressed(state, type: "application/x-gzip"), maxBytes: 10)
        }
    }

    @Test(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
    func aSuccessCountsAsOne() async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        let key = results.commands.key(of: id)
        let state = try compressed(#"{"status": "SUCCESS", "result": 5}"#, type: "application/x-gzip")
        _ = try await results.client.send(RedisCommand("SET", key: key, state, "EX", "60"))
        #expect(try await results.meta(of: id)?.result == 5)
        #expect(
            try await results.countStart(
                TaskID.make(),
                of: MessageIdentity(taskID: id, retries: 0)
            ).outcome == .succeeded,
            "it must not run again"
        )
        _ = try await results.client.send(RedisCommand("SET", key: key, state, "EX", "60"))
        try await results.store(ResultDocument(taskID: id, status: .failure, result: Array("null".utf8)))
        #expect(try await results.meta(of: id)?.status == .success)
        #expect(try await results.client.send(RedisCommand("TTL", key: key)).integer ?? 0 > 0)
        _ = try await results.client.send(RedisCommand("DEL", key: key))
    }

    /// Senders before Celery 5.1 say in the body how many parts there are.
    @Test(.disabled(if: ServersUnderTest.redis == nil, ServersUnderTest.noRedis), .timeLimit(.minutes(5)))
    func aChordIsCompleteWithoutAKeyForItsSize() async throws {
        let results = RedisResults(ResultBackendSettings(), url: try RedisURL(try #require(ServersUnderTest.redis)))
        defer { results.close() }
        var claims: [Int?] = []
        for index in 0..<2 {
            let part = Array(#"[1, "\#(index)", "SUCCESS", \#(index)]"#.utf8)
            let call = results.chords.countPart(
                of: id,
                task: "\(index)",
                index: index,
                part: index == 0 ? part : try compressed(String(decoding: part, as: UTF8.self), type: "gzip"),
                token: "t",
                isFirst: true,
                size: 2
            )
            claims.append(try await results.call(call).array?.last?.integer)
        }
        #expect(claims == [0, 1])
        #expect(try await results.chordValues(of: id) == [0, 1])
        _ = try await results.call(results.chords.finish(id, token: "t"))
    }
}
