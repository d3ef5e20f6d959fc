import CeleryProtocol
import ChardHTTP
import ChardIO
import Foundation
import Synchronization

/// One call to a model server over HTTP: JSON out, JSON or lines back, errors in `ModelServerError`'s words.
struct ModelServerCall: Sendable {
    let url: String
    let key: String?
    let limits: ModelServerLimits
    var client = HTTPClientSettings()
    /// Finds the error text in an answer's body.
    let errorText: @Sendable ([UInt8]) -> String?

    func get() async throws -> [UInt8] { try await whole("GET", [], within: limits.silence) }

    func post(_ body: CeleryValue) async throws -> [UInt8] {
        try await whole("POST", body.plainJSON, within: limits.beginning)
    }

    /// Posts, and hands over the answer line by line.
    func stream(_ body: CeleryValue, onLine: @escaping @Sendable ([UInt8]) throws -> Void) async throws {
        let call = self.call("POST", body.plainJSON)
        let beginning = min(limits.beginning, limits.total)
        // Ollama and some other servers send nothing while the model writes a tool call.
        let silence = body[member: "tools"] == nil ? limits.silence : max(limits.silence, beginning)
        let stream = HTTPCall.StreamLimits(silence: silence, beginning: beginning, maxLine: limits.maxLine)
        let hasBegun = Mutex(false)
        let answer = try await send(call, limit: hasBegun.withLock { $0 } ? silence : beginning) { call in
            try await call.lines(stream) { line in
                hasBegun.withLock { $0 = true }
                try onLine(line)
            }
        }
        try check(answer)
    }

    private func whole(_ method: String, _ body: [UInt8], within limit: Duration) async throws -> [UInt8] {
        var call = self.call(method, body)
        call.timeout = min(limit, limits.total)
        let answer = try await send(call, limit: call.timeout) { try await $0.send() }
        try check(answer)
        return answer.body
    }

    private func call(_ method: String, _ body: [UInt8]) -> HTTPCall {
        var headers = [(name: "Content-Type", value: "application/json"), (name: "User-Agent", value: "chard")]
        if let key { headers.append((name: "Authorization", value: "Bearer \(key)")) }
        return HTTPCall(
            method: method,
            url: url,
            headers: headers,
            body: body,
            timeout: limits.total,
            maxBytes: limits.maxBytes
        ).using(client)
    }

    /// - Parameter limit: What was waited for when time is over.
    private func send(
        _ call: HTTPCall,
        limit: @autoclosure () -> Duration,
        _ work: (HTTPCall) async throws -> HTTPCall.Answer
    ) async throws -> HTTPCall.Answer {
        let wasSent = Mutex(false)
        var call = call
        call.onSend = { wasSent.withLock { $0 = true } }
        do {
            return try await work(call)
        } catch let failure as HTTPCall.Failure {
            guard wasSent.withLock({ $0 }) else {
                throw ModelServerError.unreachable(failure == .timedOut ? "connecting timed out" : "\(failure)")
            }
            switch failure {
            case .timedOut: throw ModelServerError.timedOut(after: limit())
            case .tooLarge: throw ModelServerError.garbage("it exceeds the size limit")
            case .unreachable(let reason), .invalid(let reason): throw ModelServerError.connectionLost(reason)
            }
        }
    }

    private func check(_ answer: HTTPCall.Answer) throws {
        let message = { errorText(answer.body) ?? Self.excerpt(answer.body) }
        switch answer.status {
        case 200..<300: return
        case 401, 403: throw ModelServerError.unauthorized(status: answer.status)
        // Only OpenAI's code counts, because other providers also speak of a quota when they limit the rate.
        case 402,
            429 where String(decoding: answer.body, as: UTF8.self).contains("insufficient_quota"):
            throw ModelServerError.quotaExhausted(status: answer.status, message: message())
        case 404 where Self.isMissingModel(message()): throw ModelServerError.unknownModel(message())
        case 408, 429, 500...:
            throw ModelServerError.reported(status: answer.status, message: message(), retryAfter: answer.retryDelay)
        case 404 where errorText(answer.body) != nil, 400, 413, 422:
            throw ModelServerError.refused(status: answer.status, message: message())
        default: throw ModelServerError.garbage("status \(answer.status), \(message())")
        }
    }

    /// Whether a refusal says that there is no such model, in the words of Ollama, OpenAI or vLLM.
    static func isMissingModel(_ message: String) -> Bool {
        let message = message.lowercased()
        return message.contains("model") && ["not found", "not exist", "deprecated"].contains(where: message.contains)
    }

    /// The beginning of what came, on one line.
    static func excerpt(_ bytes: [UInt8]) -> String {
        String(decoding: bytes.prefix(120).map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
    }

    /// Reads JSON of a known shape.
    static func decode<Value: Decodable>(_ type: Value.Type, _ bytes: [UInt8]) throws -> Value {
        do {
            return try JSONDecoder().decode(type, from: Data(bytes))
        } catch {
            throw ModelServerError.garbage(excerpt(bytes))
        }
    }
}
