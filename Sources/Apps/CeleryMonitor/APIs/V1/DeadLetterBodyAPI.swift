import CeleryProtocol
import HTTPTypes
import Hummingbird
import NIOCore
import OrderedCollections

/// `GET /dead-letters/<queue>/<key>/body`: the bytes of a dead letter's body, as they lie in the queue.
enum DeadLetterBodyAPI: API {
    static let path = "/dead-letters/:queue/:key/body"
    /// Bytes may hold secrets that are hidden elsewhere. Beside the page, since browsers that need no login can not use
    /// paths below /api.
    static let role = Role.operator_
    static let description = APIDescription(
        tag: "Queues",
        summary: "Download the raw body of a dead letter",
        path: ["queue": "Dead-letter queue name", "key": "Message key, as shown in the dashboard"],
        schema: ["type": "string", "format": "binary"],
        contentType: "application/octet-stream",
        refusals: [404: "message not found"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let (queue, key) = (try request.parameter("queue"), try request.parameter("key"))
        let body: [UInt8]?
        do {
            body = try await monitor.deadLetters.wholeBody(key, in: queue)
        } catch {
            throw DeadLetters.pageError(error, queue)
        }
        guard let body else { throw APIError.notFound("message not found in \(queue)") }
        return APIAnswer(
            contentType: "application/octet-stream",
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: body))
        )
    }
}
