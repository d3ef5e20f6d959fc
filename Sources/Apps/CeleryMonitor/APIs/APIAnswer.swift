import CeleryProtocol
import ChardWeb
import HTTPTypes
import Hummingbird
import NIOCore
import OrderedCollections

/// What an endpoint answers.
struct APIAnswer: Sendable {
    var status = HTTPResponse.Status.ok
    var contentType: String
    var body = ResponseBody()
    /// Sends Server-Sent Events until it returns, instead of the body.
    var stream: (@Sendable (inout EventWriter) async throws -> Void)?
    /// The tasks that the call has sent, for the audit log and so that the caller can read their results.
    var sent: [(name: String, id: String)] = []

    func sending(_ tasks: [(name: String, id: String)]) -> APIAnswer {
        var answer = self
        answer.sent = tasks
        return answer
    }

    static func json(_ value: CeleryValue, status: HTTPResponse.Status = .ok) -> APIAnswer {
        let bytes = StrictJSON.bytes(value)
        return APIAnswer(
            status: status,
            contentType: "application/json; charset=UTF-8",
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: bytes))
        )
    }

    static func text(_ text: String, status: HTTPResponse.Status = .ok) -> APIAnswer {
        APIAnswer(
            status: status,
            contentType: "text/plain; charset=UTF-8",
            body: ResponseBody(byteBuffer: ByteBuffer(string: text))
        )
    }

    static func message(_ text: String) -> APIAnswer { .json(["message": .string(text)]) }

    static func events(_ write: @escaping @Sendable (inout EventWriter) async throws -> Void) -> APIAnswer {
        APIAnswer(contentType: "text/event-stream", stream: write)
    }

    var response: Response {
        var headers = HTTPFields()
        headers[.contentType] = contentType
        headers[.cacheControl] = "no-store"
        return Response(status: status, headers: headers, body: body)
    }
}
