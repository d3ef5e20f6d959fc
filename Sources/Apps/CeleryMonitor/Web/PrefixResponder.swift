import Hummingbird

/// Answers also those whose proxy has taken the prefix away from the path: as if it were there, for the links of our pages
/// have it.
struct PrefixResponder<Inner: HTTPResponder>: HTTPResponder {
    let inner: Inner
    /// Empty or as in `/chard`.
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
