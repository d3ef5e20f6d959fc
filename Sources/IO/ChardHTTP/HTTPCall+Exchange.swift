import ChardIO
import Foundation

extension HTTPCall {
    private static let maxRedirects = 20

    /// Sends the request and passes the response to `read`. When that returns, the rest of the response is discarded.
    func exchange<Value>(_ read: (HTTPHead, HTTPTransfer) async throws -> Value) async throws -> Value {
        var call = self
        call.url = ServerDirectory.shared.moved(url)
        let (head, transfer) = try await call.traced { call in try await call.begin() }
        defer { HTTPEngine.shared.post(.end(transfer)) }
        return try await read(head, transfer)
    }

    /// Sends the request and waits for the response head. The caller must end the transfer.
    private func begin() async throws -> (head: HTTPHead, transfer: HTTPTransfer) {
        var call = self
        for _ in 0...Self.maxRedirects {
            let transfer = HTTPTransfer(call)
            HTTPEngine.shared.post(.start(transfer))
            do {
                let head = try await transfer.head()
                guard let next = call.redirected(by: head) else { return (head, transfer) }
                call = next
            } catch {
                HTTPEngine.shared.post(.end(transfer))
                throw error
            }
            HTTPEngine.shared.post(.end(transfer))
        }
        throw Failure.unreachable("more than \(Self.maxRedirects) redirects")
    }

    /// The same call for a redirect's location, or nil if the response is not a redirect that is followed.
    ///
    /// Another server gets no headers, because they may hold secrets.
    private func redirected(by head: HTTPHead) -> HTTPCall? {
        guard followsRedirects, [301, 302, 303, 307, 308].contains(head.status),
            let location = head.header("location"), let currentURL = URL(string: url)
        else { return nil }

        var call = self
        call.url = URL(string: location, relativeTo: currentURL)?.absoluteString ?? ""
        guard let newURL = try? call.checkedURL() else { return nil }
        if newURL.server != currentURL.server || newURL.scheme != currentURL.scheme { call.headers = [] }
        return call
    }

    /// The URL, with forbidden characters percent-encoded.
    ///
    /// - Throws: `Failure.invalid` if it is not an HTTP or HTTPS URL.
    func checkedURL() throws(Failure) -> URL {
        guard let url = URL(string: url), ["http", "https"].contains(url.scheme?.lowercased()), !url.server.host.isEmpty
        else { throw .invalid("not an http or https URL") }
        return url
    }
}

extension URL {
    /// The URL's host, without brackets, and its port.
    var server: ServerAddress {
        let host = (host() ?? "").filter { $0 != "[" && $0 != "]" }
        let defaultPort = scheme?.lowercased() == "https" ? 443 : 80
        return ServerAddress(host, port ?? defaultPort)
    }
}
