import Hummingbird

/// Restores the URL prefix if a proxy has stripped it from the path. The links in pages keep the prefix.
struct PrefixResponder<Inner: HTTPResponder>: HTTPResponder {
    let inner: Inner
    /// The URL prefix, such as `/chard`. It can be empty.
    let prefix: String

    func respond(to request: Request, context: Inner.Context) async throws -> Response {
        guard let path = OwnPath.completed(request.head.path, prefix: prefix) else {
            return try await inner.respond(to: request, context: context)
        }
        var head = request.head
        head.path = path
        return try await inner.respond(to: Request(head: head, body: request.body), context: context)
    }
}
