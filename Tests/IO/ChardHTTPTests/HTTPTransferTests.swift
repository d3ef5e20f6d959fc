import Testing

@testable import ChardHTTP

@Suite("HTTP: an answer on its way")
struct HTTPTransferTests {
    private let call = HTTPCall(method: "GET", url: "", headers: [], body: [], timeout: .zero, maxBytes: .max)

    @Test func aTaskThatIsBehindHoldsTheServer() async throws {
        let transfer = HTTPTransfer(call)
        let piece = [UInt8](repeating: 7, count: 100_000)
        let flows = (0..<4).map { _ in piece.withUnsafeBytes(transfer.add) }
        #expect(flows == [.proceed, .proceed, .pause, .proceed])
        #expect(try await transfer.next()?.count == 400_000)
        #expect(piece.withUnsafeBytes(transfer.add) == .proceed)
    }

    @Test func whatCameBeforeAnErrorIsReadFirst() async throws {
        let transfer = HTTPTransfer(call)
        _ = [1, 2].withUnsafeBytes(transfer.add)
        transfer.finish(.failure(HTTPCall.Failure.closed))
        transfer.finish(.success(()))
        #expect(try await transfer.next() != nil)
        await #expect(throws: HTTPCall.Failure.closed) { try await transfer.next() }
        #expect([1].withUnsafeBytes(transfer.add) == .stop)
    }
}
