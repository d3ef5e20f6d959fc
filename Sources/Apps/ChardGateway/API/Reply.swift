import CeleryWorker
import ChardWeb

/// The response to a request.
struct Reply: Sendable {
    enum Body: Sendable {
        case bytes([UInt8])
        /// A function that writes server-sent events until the stream is complete. It is cancelled when the client
        /// leaves or the gateway shuts down.
        case events(@Sendable (EventStream) async throws -> Void)
    }

    var status: Int
    var contentType: String?
    var headers: [(String, String)] = []
    var body: Body

    /// A response with a JSON body.
    init(_ status: Int, _ value: CeleryValue, location: String? = nil) {
        self.init(status, bytes: StrictJSON.bytes(value), contentType: "application/json")
        if let location { headers = [("Location", location)] }
    }

    init(_ status: Int, bytes: [UInt8] = [], contentType: String? = nil) {
        self.status = status
        self.contentType = contentType
        body = .bytes(bytes)
    }

    /// A stream of server-sent events.
    init(events: @escaping @Sendable (EventStream) async throws -> Void) {
        status = 200
        contentType = "text/event-stream"
        body = .events(events)
        // Without this header, nginx buffers the events.
        headers = [("X-Accel-Buffering", "no")]
    }

    /// One page of a list.
    ///
    /// - Parameter next: The position after the last item, which the next request reads as `cursor`. Nil on the last
    ///   page.
    static func page(_ items: [CeleryValue], next: String?) -> Reply {
        let cursor: CeleryValue = next.map { .string(Cursor.encode($0)) } ?? .null
        return Reply(200, ["items": .array(items), "next_cursor": cursor])
    }
}

/// Writes server-sent events.
struct EventStream: Sendable {
    /// Returns when the socket has taken the bytes, so a slow reader slows the writer down.
    let write: @Sendable ([UInt8]) async throws -> Void

    /// - Parameter id: What the client sends as `Last-Event-ID` to resume after this event.
    func send(_ event: String, _ data: CeleryValue, id: String? = nil) async throws {
        let idLine = id.map { "id: \($0)\n" } ?? ""
        let head = idLine + "event: \(event)\ndata: "
        try await write(Array(head.utf8) + StrictJSON.bytes(data) + "\n\n".utf8)
    }
}
