import ChardHTTP
import ChardIO
import Foundation
import Logging

/// The public keys of somebody who signs tokens (JWKS, RFC 7517): fetched when first needed, again when they are an hour
/// old, and when a token names a key that is not among them, but then at most every half minute.
package actor KeySet {
    /// No token can be judged, because the keys have never been fetched.
    package struct Unavailable: Error, CustomStringConvertible {
        package let description = "the issuer's signing keys cannot be fetched; the server's log has the reason"
    }

    private static let lifetime = 3600.0
    private static let pause = 30.0
    /// More keys than this are not tried for one token.
    package static let maxKeys = 100

    private let url: String
    private let client: HTTPClientSettings
    private let logger: Logger
    private var keys: [PublicKey] = []
    private var fetched = 0.0
    /// Of the last try, whatever came of it.
    private var tried = 0.0
    private var fetch: Task<[PublicKey], any Error>?

    package init(url: String, client: HTTPClientSettings, logger: Logger) {
        self.client = client
        self.url = url
        self.logger = logger
    }

    /// The keys of that id; without an id all of them. Old ones while the server does not answer.
    func keys(_ id: String?) async throws(Unavailable) -> [PublicKey] {
        let now = WallClock.seconds
        let isMissing = keys.isEmpty || id.map { found($0).isEmpty } ?? false
        if isMissing || now - fetched > Self.lifetime, fetch != nil || now - tried > Self.pause { await refresh(now) }
        guard fetched > 0 else { throw Unavailable() }
        return id.map(found) ?? keys
    }

    private func found(_ id: String) -> [PublicKey] { keys.filter { $0.id == id } }

    private func refresh(_ now: Double) async {
        tried = now
        let task = fetch ?? Task { [url, client] in try Self.parse(try await JSONFetch.get(url, client)) }
        fetch = task
        do {
            keys = try await task.value
            fetched = now
        } catch {
            logger.error("cannot fetch the token signing keys from \(url): \(error)")
        }
        fetch = nil
    }

    /// Keys of kinds that are not known are left out.
    private static func parse(_ object: [String: ClaimValue]) throws -> [PublicKey] {
        guard case .array(let items) = object["keys"] else { throw WebError("the response has no \"keys\" list") }
        return items.prefix(maxKeys).compactMap(PublicKey.init)
    }
}

/// A JSON object from somebody's server.
package enum JSONFetch {
    package static func get(_ url: String, _ client: HTTPClientSettings) async throws -> [String: ClaimValue] {
        try await object(
            HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: .seconds(5), maxBytes: 1 << 20).using(client)
        )
    }

    package static func object(_ call: HTTPCall) async throws -> [String: ClaimValue] {
        var call = call
        call.headers += [("accept", "application/json"), ("user-agent", "chard")]
        let answer = try await call.send()
        guard answer.status == 200 else {
            throw WebError("the server returned HTTP \(answer.status) \(answer.reason)")
        }
        return try JSONDecoder().decode([String: ClaimValue].self, from: Data(answer.body))
    }
}
