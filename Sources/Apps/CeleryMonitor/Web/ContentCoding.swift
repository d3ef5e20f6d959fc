import ChardCompression
import HTTPTypes
import Hummingbird
import NIOCore

/// Compresses responses for clients that accept it (RFC 9110 §12.5.3). A live page is resent in full, but zstd
/// remembers the previous one, so only the changes cost bytes.
struct ContentCoding: RouterMiddleware {
    /// Smaller responses are not worth compressing.
    private static let minBytes = 1000
    private static let compressibleTypes: Set = [
        "text/html", "text/css", "text/javascript", "text/plain", "text/event-stream", "application/json",
        "image/svg+xml", "text/csv",
        "application/openmetrics-text",
    ]

    func handle(
        _ request: Request,
        context: WebContext,
        next: (Request, WebContext) async throws -> Response
    ) async throws -> Response {
        var response = try await next(request, context)
        let type = response.headers[.contentType]?.split(separator: ";").first.map(String.init) ?? ""
        guard Self.compressibleTypes.contains(type), response.headers[.contentEncoding] == nil else { return response }

        response.headers[.vary] = response.headers[.vary].map { "\($0), Accept-Encoding" } ?? "Accept-Encoding"
        guard (response.body.contentLength ?? .max) >= Self.minBytes, let coding = Self.coding(for: request) else {
            return response
        }

        response.headers[.contentEncoding] = coding.rawValue
        response.headers[.contentLength] = nil
        // A strong ETag promises the same bytes, which no longer holds after compression.
        if let tag = response.headers[.eTag], !tag.hasPrefix("W/") { response.headers[.eTag] = "W/\(tag)" }

        let body = response.body
        // The metrics of a thousand workers are many megabytes of repetitive text.
        let isQuick = type == "text/plain"
        response.body = ResponseBody { writer in
            try await body.write(
                CompressingWriter(inner: writer, compressor: try StreamCompressor(coding, isQuick: isQuick))
            )
        }
        return response
    }

    /// The best coding that the client accepts. A cross-site request gets none, because the compressed length could
    /// reveal the content (https://www.breachattack.com).
    static func coding(for request: Request) -> StreamCompressor.Coding? {
        guard request.headers[.secFetchSite]?.lowercased() != "cross-site" else { return nil }
        let items = request.headers[values: .acceptEncoding].joined(separator: ",").lowercased().split(separator: ",")
        let accepted = Set(items.compactMap(acceptedCoding))
        return StreamCompressor.Coding.allCases.first { accepted.contains($0.rawValue) }
    }

    /// The name in one item of `Accept-Encoding`, such as `gzip;q=0.5`, or nil if its weight is zero.
    private static func acceptedCoding(in item: Substring) -> String? {
        let parts = item.split(separator: ";").map { part in String(part.filter { $0 != " " }) }
        let isRefused = parts.dropFirst().contains { $0.hasPrefix("q=") && Double($0.dropFirst(2)) == 0 }
        return isRefused ? nil : parts.first
    }
}

/// Compresses a response body.
private struct CompressingWriter: ResponseBodyWriter {
    var inner: any ResponseBodyWriter
    let compressor: StreamCompressor

    mutating func write(_ buffer: ByteBuffer) async throws {
        try await inner.write(ByteBuffer(bytes: try compressor.compress(Array(buffer.readableBytesView))))
    }

    consuming func finish(_ trailingHeaders: HTTPFields?) async throws {
        try await inner.write(ByteBuffer(bytes: try compressor.compress([], isLast: true)))
        try await inner.finish(trailingHeaders)
    }
}
