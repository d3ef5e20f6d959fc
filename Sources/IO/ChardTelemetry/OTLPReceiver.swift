import ChardHTTP
import Tracing

/// A server that takes spans: OTLP over HTTP with protobuf (https://opentelemetry.io/docs/specs/otlp/#otlphttp).
struct OTLPReceiver: Sendable {
    enum Answer: Sendable, Hashable {
        case accepted
        /// It took the others.
        case rejected(Int, String)
        /// Later it may take the same; after that time, if it says so.
        case busy(String, after: Duration?)
        /// It will never take this.
        case refused(String)
        case unreachable(String)
    }

    private let options: OTLPOptions
    /// `ResourceSpans.resource`, then the scope of all spans.
    private let resource: [UInt8]
    private let scope: [UInt8]

    init(_ options: OTLPOptions) {
        self.options = options
        var resource = ProtobufWriter()
        resource.add(1) { writer in
            let attributes = options.resource.mapValues { SpanAttribute.string($0) }
            SpanRecord.write(SpanAttributes(attributes), 1, into: &writer)
        }
        self.resource = resource.bytes
        var scope = ProtobufWriter()
        scope.add(1) { $0.add(1, "chard") }
        self.scope = scope.bytes
    }

    /// An `ExportTraceServiceRequest`.
    func request(_ batch: SpanBuffer.Batch) -> [UInt8] {
        var request = ProtobufWriter()
        request.add(1) { spans in
            spans.append(resource)
            spans.add(2) { writer in
                writer.append(scope)
                writer.append(batch.bytes)
            }
        }
        return request.bytes
    }

    func send(_ batch: SpanBuffer.Batch) async -> Answer {
        let type = (name: "content-type", value: "application/x-protobuf")
        let hasType = options.headers.contains { $0.name.lowercased() == type.name }
        var call = HTTPCall(
            method: "POST",
            url: options.url,
            headers: hasType ? options.headers : options.headers + [type],
            body: request(batch),
            timeout: options.timeout,
            maxBytes: 65_536
        )
        call.isCut = true
        call.isTraced = false
        call.use(options.client)
        do {
            let answer = try await call.send()
            if (200..<300).contains(answer.status), let partial = PartialSuccess(answer.body) {
                let message = partial.message.prefix(200).filter { !$0.isNewline }
                return .rejected(partial.rejected, "the receiver rejected some spans: \(message)")
            }
            let text = String(decoding: answer.body, as: UTF8.self)
            return Self.answer(answer.status, retryAfter: answer.retryAfter.flatMap { UInt32($0) }, text)
        } catch {
            return .unreachable(Self.reason(error))
        }
    }

    /// What a status means (https://opentelemetry.io/docs/specs/otlp/#otlphttp-response).
    static func answer(_ status: Int, retryAfter: UInt32?, _ body: String) -> Answer {
        switch status {
        case 200..<300: .accepted
        case 429, 502, 503, 504: .busy("the receiver returned HTTP \(status)", after: retryAfter.map { .seconds($0) })
        case 401, 403: .refused("the receiver returned HTTP \(status); check telemetry.otlp.headers")
        case 404, 405: .refused("the receiver returned HTTP \(status); check that this is an OTLP/HTTP endpoint")
        default: .refused("the receiver returned HTTP \(status): \(body.prefix(200).filter { !$0.isNewline })")
        }
    }

    private static func reason(_ error: any Error) -> String {
        switch error as? HTTPCall.Failure {
        case .timedOut: "the receiver did not respond in time"
        case .unreachable(let reason), .invalid(let reason): reason
        case .tooLarge, nil: "\(error)"
        }
    }
}
