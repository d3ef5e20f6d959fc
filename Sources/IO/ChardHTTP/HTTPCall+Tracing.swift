import ChardIO
import Foundation
import Tracing

extension HTTPCall {
    /// Sends the request in the task's trace, if there is one. The span ends with the response head.
    func traced<Value>(_ send: (HTTPCall) async throws -> (HTTPHead, Value)) async throws -> (HTTPHead, Value) {
        guard isTraced, ServiceContext.current != nil else { return try await send(self) }
        return try await withSpan(method, ofKind: .client) { span in
            describe(in: span)
            var call = self
            InstrumentationSystem.tracer.inject(span.context, into: &call.headers, using: HeaderInjector())
            let (head, value) = try await send(call)
            if head.status >= 400 { span.setStatus(SpanStatus(code: .error)) }
            span.attributes["http.status_code"] = head.status
            return (head, value)
        }
    }

    /// The attribute names are those of AsyncHTTPClient, which tasks may use for their own requests.
    private func describe(in span: any Span) {
        span.attributes["http.request.method"] = method
        span.attributes["http.request.body.size"] = body.count
        guard let url = try? checkedURL() else { return }
        span.attributes["url.scheme"] = url.scheme?.lowercased()
        span.attributes["url.path"] = url.path
        span.attributes["url.query"] = url.query
        span.attributes["url.full"] = url.withoutCredentials
        guard socket == nil else { return }
        span.attributes["server.address"] = URLParts.bracketed(url.server.host)
        span.attributes["server.port"] = url.server.port
    }
}

/// Adds the trace context to a request's headers.
private struct HeaderInjector: Injector {
    func inject(_ value: String, forKey name: String, into headers: inout [(name: String, value: String)]) {
        headers.append((name, value))
    }
}

extension URL {
    fileprivate var withoutCredentials: String? {
        guard user != nil || password != nil else { return absoluteString }
        var parts = URLComponents(url: self, resolvingAgainstBaseURL: true)
        parts?.user = nil
        parts?.password = nil
        return parts?.string
    }
}
