import CeleryWorker
import ChardHTTP
import ChardIO
import ChardMonitorModel
import ChardWeb
import Foundation

/// The source of access tokens for the mail server (`monitor.alerts.email.oauth`): client credentials (RFC 6749 §4.4)
/// or a refresh token (§6).
struct EmailOAuth: Sendable, Hashable {
    var url: String
    var clientID: String
    var clientSecret: String
    var scope: String?
    var refreshToken: String?
    var client: HTTPClientSettings

    /// Returns nil, and records each problem, if the section is invalid.
    init?(reading reader: SettingsReader) {
        let keys = ConfigKeys.EmailOAuthKeys.self
        let required = [keys.tokenURL, keys.clientID, keys.clientSecret].map { key in
            let value = reader.text(key)?.text
            if value == nil { reader.problem("is missing", key) }
            return value
        }
        guard let url = required[0], let id = required[1], let secret = required[2] else { return nil }
        if !HostName.isSecure(url: url) { reader.problem("must start with https://", keys.tokenURL) }
        self.url = url
        clientID = id
        clientSecret = secret
        client = reader.httpClient(keys.tokenURL, url: url)
        scope = reader.text(keys.scope)?.text
        refreshToken = reader.text(keys.refreshToken)?.text
    }

    /// Not cached, because emails are rare and tokens last an hour.
    ///
    /// - Throws: `AlertDeliveryError`.
    func token() async throws -> String {
        let answer = try await HTTPPost.send(call)
        struct Token: Decodable { var access_token: String }
        if answer.status == 200, let token = try? JSONDecoder().decode(Token.self, from: Data(answer.body)) {
            return token.access_token
        }
        struct Problem: Decodable { var error: String }
        let problem = try? JSONDecoder().decode(Problem.self, from: Data(answer.body))
        let words = problem.map { " (\(Format.short($0.error, 60)))" } ?? ""
        throw AlertDeliveryError(
            "\(HTTPPost.host(url)): returned HTTP \(answer.status)\(words) without an access token; check "
                + "monitor.alerts.email.oauth"
        )
    }

    private var call: HTTPCall {
        var fields = [
            ("grant_type", refreshToken == nil ? "client_credentials" : "refresh_token"), ("client_id", clientID),
            ("client_secret", clientSecret),
        ]
        if let scope { fields.append(("scope", scope)) }
        if let refreshToken { fields.append(("refresh_token", refreshToken)) }
        return HTTPCall(
            method: "POST",
            url: url,
            headers: [
                ("Content-Type", "application/x-www-form-urlencoded"), ("Accept", "application/json"),
                ("User-Agent", "chard"),
            ],
            body: Array(Format.form(fields).utf8),
            timeout: .seconds(10),
            maxBytes: 1 << 20
        ).using(client)
    }
}
