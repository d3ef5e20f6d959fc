import ChardIO
import ChardWeb
import Foundation
import HTTPTypes
import Hummingbird
import Logging

/// Says who asks, by what the request carries.
struct Authenticator: Sendable {
    private let settings: AccessSettings
    private let sessions: Sessions
    let passwords: PasswordCheck
    private let tokens: TokenVerifier?

    init(_ settings: AccessSettings, sessions: Sessions, logger: Logger) {
        self.settings = settings
        self.sessions = sessions
        passwords = PasswordCheck(settings.users)
        tokens = settings.jwt?.trust.verifier(logger: logger)
    }

    enum Result: Sendable {
        /// Until: of a token, seconds since 1970.
        case known(Identity, session: Session?, until: Double?)
        /// No credentials.
        case unknown
        /// Wrong credentials: the name that was claimed, and why they are wrong.
        case refused(String, String)
        case busy
    }

    func identity(_ request: Request) async -> Result {
        guard settings.isConfigured else {
            return .known(Identity(name: "anonymous", role: .operator_, method: .loopback), session: nil, until: nil)
        }
        if let header = request.headers[.authorization] {
            let parts = header.split(separator: " ", maxSplits: 1)
            switch (parts.first?.lowercased(), parts.count) {
            case ("basic", 2): return await basic(String(parts[1]))
            case ("bearer", 2): return await bearer(String(parts[1]))
            default: return .refused("", "Authorization must be Basic or Bearer")
            }
        }
        if let session = sessions.session(request), let identity = identity(session) {
            return .known(identity, session: session, until: nil)
        }
        return .unknown
    }

    /// Of people with a password the settings tell what they may do now, whatever the cookie says; nil: they may not come
    /// in any more.
    private func identity(_ session: Session) -> Identity? {
        guard var identity = session.identity else { return nil }
        if identity.method == .basic {
            guard let user = settings.users.last(where: { $0.name == identity.name }) else { return nil }
            identity.role = user.role
            identity.approves = settings.approvers.roles(of: user.name)
        }
        return identity
    }

    /// Of somebody whom the settings name.
    private func identity(_ name: String, _ role: Role, _ method: Identity.Method) -> Identity {
        Identity(name: name, role: role, method: method, approves: settings.approvers.roles(of: name))
    }

    private func basic(_ encoded: String) async -> Result {
        guard let data = Data(base64Encoded: encoded), let text = String(data: data, encoding: .utf8),
            let colon = text.unicodeScalars.firstIndex(of: ":")
        else { return .refused("", "malformed credentials") }
        let name = String(text.unicodeScalars[..<colon])
        switch await passwords.check(name, String(text.unicodeScalars[colon...].dropFirst())) {
        case .right(let user):
            return .known(identity(user.name, user.role, .basic), session: nil, until: nil)
        case .wrong: return .refused(name, "wrong name or password")
        case .busy: return .busy
        }
    }

    private func bearer(_ token: String) async -> Result {
        let digest = TokenDigest(of: token)
        // All are compared, so that time tells nothing.
        var found: AccessSettings.Token?
        for one in settings.tokens where one.digest == digest { found = one }
        if let found {
            return .known(identity(found.name, found.role, .bearer), session: nil, until: nil)
        }
        guard let tokens, let jwt = settings.jwt else { return .refused("", "unknown token") }
        do {
            let claims = try await tokens.claims(token)
            let name = jwt.roles.name(claims)
            let trust = jwt.trust
            if let problem = claims.problem(issuer: trust.issuer, audience: trust.audience, now: WallClock.seconds) {
                return .refused(name, "the token is invalid: \(problem)")
            }
            guard let role = jwt.roles.role(claims) else {
                return .refused(name, "the token grants no role in this monitor")
            }
            let approves = settings.approvers.roles(claims, groups: jwt.roles.claim)
            let identity = Identity(name: name, role: role, method: .bearer, approves: approves)
            return .known(identity, session: nil, until: claims.number("exp"))
        } catch {
            return .refused("", "the token is invalid: \(error)")
        }
    }
}
