import CeleryProtocol
import ChardMonitorModel
import HTTPTypes
import Hummingbird
import NIOCore
import OrderedCollections

extension UInt8 {
    fileprivate var isSpace: Bool { [0x20, 0x09, 0x0A, 0x0D].contains(self) }
}

/// Answers calls of the API: reads what is asked, refuses changes in read-only mode, and writes the audit log.
struct APIHandler: Sendable {
    let monitor: Monitor
    let streams: EventStreams

    func endpoint<A: API>(_ api: A.Type) -> Endpoint {
        Endpoint(method: A.method, path: A.path, role: A.isPublic ? nil : A.role) { request, context in
            try await answer(A.self, request, context)
        }
    }

    func answer<A: API>(_ api: A.Type, _ request: Request, _ context: WebContext) async throws -> Response {
        let identity = context.identity ?? Identity(name: "", role: .viewer, method: .loopback)
        let isChange = A.method != .get
        var asked = APIRequest(parameters: context.parameters.strings, identity: identity)
        do {
            if isChange, monitor.settings.isReadOnly { throw APIError(.forbidden, "Read only mode is enabled") }
            try await read(request, into: &asked)
            let answer = try await A.answer(asked, monitor)
            if isChange {
                let status = answer.status.code
                await monitor.recordSender(identity, of: answer.sent.map(\.id))
                await audit(A.self, asked, context, "\(status)", isError: status > 299, sent: answer.sent)
            }
            if let stream = answer.stream { return try streams.response(request, context, stream) }
            return answer.response
        } catch let error as HTTPError {
            throw error
        } catch {
            let refusal = Self.refusal(error)
            if isChange { await audit(A.self, asked, context, refusal.text, isError: true) }
            return Self.answer(refusal, A.path).response
        }
    }

    private func read(_ request: Request, into asked: inout APIRequest) async throws {
        asked.arguments = FormFields.decode(request.uri.query ?? "")
        guard request.method != .get else { return }
        do {
            asked.body = Array(buffer: try await request.body.collect(upTo: APIRequest.maxBody))
        } catch is NIOTooManyBytesError {
            throw APIError(.contentTooLarge, "the body is larger than \(APIRequest.maxBody) bytes")
        }
        // curl and Python's urllib call every body a form unless they are told otherwise; Flower does not look.
        let isJSON = asked.body.first { !$0.isSpace } == UInt8(ascii: "{")
        if !isJSON, request.headers[.contentType]?.hasPrefix("application/x-www-form-urlencoded") == true {
            asked.arguments += FormFields.decode(String(decoding: asked.body, as: UTF8.self))
            asked.body = []
        }
    }

    private func audit<A: API>(
        _ api: A.Type,
        _ request: APIRequest,
        _ context: WebContext,
        _ outcome: String,
        isError: Bool,
        sent: [(name: String, id: String)] = []
    ) async {
        var note = A.auditNote(request)
        if !sent.isEmpty {
            let names = OrderedSet(sent.map(\.name)).joined(separator: ", ")
            note.subject = sent.count == 1 ? names : "\(Format.number(sent.count, "task")): \(names)"
            note.details = sent.prefix(100).map(\.id).joined(separator: " ")
        }
        await Audit(monitor: monitor).note(
            context,
            action: A.path.split(separator: "/").filter { !$0.hasPrefix(":") }.joined(separator: "-"),
            subject: note.subject,
            details: note.details,
            outcome: outcome,
            isError: isError
        )
    }

    /// What a call answers that could not be done; never more than one line, and nothing of this program's inside.
    private static func refusal(_ error: any Error) -> APIError {
        switch error {
        case let error as APIError: error
        case PageError.notFound(let text): .notFound(text)
        case PageError.badRequest(let text): .badRequest(text)
        case PageError.unavailable(let text): .unavailable(text)
        default: .unavailable("\(error)")
        }
    }

    private static func answer(_ error: APIError, _ path: String) -> APIAnswer {
        path.hasPrefix("/api/v1/")
            ? .json(["error": .string(error.text)], status: error.status) : .text(error.text, status: error.status)
    }
}
