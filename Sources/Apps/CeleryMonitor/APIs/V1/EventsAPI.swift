import CeleryProtocol
import ChardMonitorModel
import ChardWeb
import NIOCore
import OrderedCollections
import ServiceLifecycle

/// `GET /api/events`: events as they come, as Server-Sent Events.
///
/// A message's `event` is the event's type, its `data` the event as JSON, with `name` wherever it is known. A reader that
/// is slow loses what comes beyond `EventStream.capacity`, and is told how much: `event: missed`, `data: {"missed": 12}`.
enum EventsAPI: API {
    static let path = "/api/events"
    static let description = APIDescription(
        tag: "Events",
        summary: "Stream task and worker events (Server-Sent Events)",
        details: """
            Each message has the event type as `event` and the event's JSON as `data`. A slow client loses events, and a
            `missed` message reports how many. A keep-alive comment is sent every 15 seconds. An `end` message means
            that the session has expired. Separate multiple filter values with commas.
            """,
        query: [
            .init(name: "type", text: "For example task-failed or worker-*"),
            .init(name: "name", text: "Task name (* is a wildcard)"),
            .init(name: "state", text: "For example FAILURE"),
            .init(name: "worker", text: "Worker name (* is a wildcard)"),
        ],
        schema: ["type": "string"],
        contentType: "text/event-stream",
        refusals: [429: "too many open streams"]
    )

    private static let pulse = Duration.seconds(15)

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        func list(_ name: String) -> [String] {
            request.text(name)?.split(separator: ",").prefix(50).map(String.init) ?? []
        }
        let filter = EventFilter(
            types: list("type"),
            names: list("name"),
            states: Set(list("state").map { $0.uppercased() }),
            workers: list("worker")
        )
        let redaction = monitor.redaction
        return .events { writer in
            let reader = monitor.eventStream.read(filter)
            // Shows when nobody listens any more.
            let pulses = Task { while (try? await Task.sleep(for: pulse)) != nil { reader.pulse() } }
            defer {
                pulses.cancel()
                monitor.eventStream.stop(reader)
            }
            try await writer.write(ByteBuffer(string: ": events follow\n\n"))
            for await event in reader.events.cancelOnGracefulShutdown() {
                guard writer.isAlive() else { return try await writer.send("end", "{}") }
                var buffer = ByteBuffer()
                let missed = reader.takeMissed()
                if missed > 0 { buffer.writeString("event: missed\ndata: {\"missed\": \(missed)}\n\n") }
                write(event, to: &buffer, redaction)
                try await writer.write(buffer)
            }
        }
    }

    private static func write(_ named: NamedEvent?, to buffer: inout ByteBuffer, _ redaction: Redaction) {
        guard let named else {
            buffer.writeString(": \n\n")
            return
        }
        guard case .map(var event) = redaction.value(.map(named.event)) else { return }
        if event["name"] == nil, let name = named.name { event["name"] = .string(name) }
        // What a worker calls a type could hold a line break, and end the message.
        let type = named.type.filter { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
        buffer.writeString("event: \(type)\ndata: ")
        buffer.writeBytes(StrictJSON.bytes(.map(event)))
        buffer.writeString("\n\n")
    }
}
