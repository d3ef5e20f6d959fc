import CeleryWorker
import NIOCore
import NIOHTTP1

/// The method, path and headers of a request, before its client is known.
final class RequestHead: Sendable {
    /// The client's `X-Request-ID`, or a new one.
    let id: String
    let method: String
    /// The path without the query. It is not percent-decoded.
    let path: String
    let headers: HTTPHeaders
    /// The other end of the connection, which may be a proxy.
    let peer: SocketAddress?

    init(id: String, method: String, path: String, headers: HTTPHeaders, peer: SocketAddress?) {
        self.id = id
        self.method = method
        self.path = path
        self.headers = headers
        self.peer = peer
    }

    func header(_ name: String) -> String? { headers.first(name: name) }
}
