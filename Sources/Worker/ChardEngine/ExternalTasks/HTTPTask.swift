import CeleryProtocol
import ChardHTTP
import Foundation

/// Runs a task as an HTTP request: the request as JSON in its body, the result as JSON in the answer.
struct HTTPTask: Sendable {
    var endpoint: HTTPEndpoint
    var maxOutput: Int

    /// For tasks without a time limit.
    private static let longest = Duration.seconds(3600)
    /// A server may not put a task off for longer.
    private static let longestRetry = Duration.seconds(86_400)

    func run(_ context: TaskContext) async throws -> [UInt8] {
        let answer: HTTPCall.Answer
        do {
            answer = try await call(context).send()
        } catch let failure as HTTPCall.Failure {
            throw error(for: failure, context)
        }
        switch answer.status {
        case 200..<300: return try result(answer)
        case 429, 503:
            let delay = answer.retryDelay.map { min($0, Self.longestRetry) }
            throw context.retry(after: delay, cause: refusal(answer))
        case 500...: throw context.retry(cause: refusal(answer))
        default: throw refusal(answer)
        }
    }

    private func call(_ context: TaskContext) throws -> HTTPCall {
        var headers = endpoint.headers.map { (name: $0.key, value: $0.value) }
        let own = [("Content-Type", "application/json"), ("Accept", "application/json"), ("User-Agent", "chard")]
        for (name, value) in own where !headers.contains(where: { $0.name.lowercased() == name.lowercased() }) {
            headers.append((name, value))
        }
        return HTTPCall(
            method: endpoint.method,
            url: endpoint.url,
            headers: headers,
            body: try context.externalRequest(),
            timeout: context.run.hardTimeLimit.map { $0 + .seconds(1) } ?? Self.longest,
            maxBytes: maxOutput
        ).using(endpoint.client)
    }

    private func result(_ answer: HTTPCall.Answer) throws -> [UInt8] {
        guard answer.status != 204, !answer.body.isEmpty else { return Array("null".utf8) }
        let mark: [UInt8] = [0xEF, 0xBB, 0xBF]
        let body = answer.body.starts(with: mark) ? Array(answer.body.dropFirst(mark.count)) : answer.body
        if let value = try? JSONParser.parse(body) { return JSONWriter.bytes(value) }
        // As with commands, a text is a result: the work was done. A web page is somebody else's answer, such as a proxy's.
        guard let text = String(validating: body, as: UTF8.self), !Self.isPage(text) else {
            throw ExternalTaskError.request(
                "\(endpoint) returned \(answer.status) with a body that is neither JSON nor text"
            )
        }
        return JSONWriter.bytes(.string(text))
    }

    private static func isPage(_ text: String) -> Bool {
        let start = text.trimmed.prefix(9).lowercased()
        return start == "<!doctype" || start.hasPrefix("<html")
    }

    /// What the endpoint says is wrong, if it says so as `{"error": {"type", "message"}}`; else its status.
    private func refusal(_ answer: HTTPCall.Answer) -> any Error {
        if let record = ExceptionRecord(reported: (try? JSONParser.parse(answer.body))?["error"]) { return record }
        var text = "\(endpoint) returned \(answer.status) \(answer.reason)"
        if (300..<400).contains(answer.status) { text += "; redirects are not followed, use the final URL" }
        let body = String(decoding: answer.body.prefix(200).map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
        if !body.isEmpty { text += ": \(body)" }
        return ExternalTaskError.request(text)
    }

    private func error(for failure: HTTPCall.Failure, _ context: TaskContext) -> any Error {
        switch failure {
        case .timedOut: context.retry(cause: ExternalTaskError.request("\(endpoint) did not respond in time"))
        case .unreachable(let reason):
            context.retry(cause: ExternalTaskError.request("\(endpoint) can't be reached: \(reason)"))
        case .tooLarge:
            ExternalTaskError.request("the response from \(endpoint) exceeds max_output (\(maxOutput) bytes)")
        case .invalid(let reason): ExternalTaskError.request("cannot send a request to \(endpoint): \(reason)")
        }
    }
}
