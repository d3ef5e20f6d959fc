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
        func required(_ key: ConfigKey) -> String? {
            let value = reader.text(key)?.text
            if value == nil { reader.problem("is missing", key) }
            return value
        }
        let url = required(keys.tokenURL)
        let id = required(keys.clientID)
        let secret = required(keys.clientSecret)
        guard let url, let id, let secret else { return nil }

        if !HostName.isSecure(url: url) { reader.problem("must start with https://", keys.tokenURL) }
        self.url = url
        clientID = id
        clientSecret = secret
        client = reader.httpClient(keys.tokenURL, url: url)
        scope = reader.text(keys.scope)?.text
        refreshToken = reader.text(keys.refreshToken)?.text
    }

    private struct TokenResponse: Decodable {
        var access_token: String
    }

    private struct ErrorResponse: Decodable {
        var error: String
    }

    /// Requests an access token. It is not cached, because emails are rare and tokens last an hour.
    ///
    /// - Throws: `AlertDeliveryError`.
    func token() async throws -> String {
        let response = try await HTTPPost.send(tokenRequest)
        if response.status == 200, let token = try? JSONDecoder().decode(TokenResponse.self, from: Data(response.body))
        {
            return token.access_token
        }

        let problem = try? JSONDecoder().decode(ErrorResponse.self, from: Data(response.body))
        let details = problem.map { " (\(Format.short($0.error, 60)))" } ?? ""
        throw AlertDeliveryError(
            "\(HTTPPost.host(url)): returned HTTP \(response.status)\(details) without an access token; check "
                + "monitor.alerts.email.oauth"
        )
    }

    private var tokenRequest: HTTPCall {
        var fields = [
            ("grant_type", refreshToken == nil ? "client_credentials" : "refresh_token"),
            ("client_id", clientID),
            ("client_secret", clientSecret),
        ]
        if let scope { fields.append(("scope", scope)) }
        if let refreshToken { fields.append(("refresh_token", refreshToken)) }
        return HTTPCall(
            method: "POST",
            url: url,
            headers: [
                ("Content-Type", "application/x-www-form-urlencoded"),
                ("Accept", "application/json"),
                ("User-Agent", "chard"),
            ],
            body: Array(Format.form(fields).utf8),
            timeout: .seconds(10),
            maxBytes: 1 << 20
        ).using(client)
    }
}
