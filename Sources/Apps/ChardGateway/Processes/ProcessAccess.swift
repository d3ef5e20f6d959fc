import CeleryWorker
import ChardIO

/// Which durable processes belong to a client, and which of their steps it may decide.
struct ProcessAccess: Sendable {
    static let project = ConfigKey(
        "project",
        "The project of the client's durable processes. Clients of one project share them. Default: gateway.NAME."
    )
    static let approve = ConfigKey(
        "approve",
        "The roles whose approval steps the client may decide, a list. * includes steps without a role. Default: none."
    )

    let project: String
    /// The patterns of the roles whose approval steps the client may decide.
    private let roles: [String]

    init(client name: String, reading reader: SettingsReader) {
        project = reader.text(Self.project)?.text ?? "gateway.\(name)"
        roles = reader.values(Self.approve)?.map(\.text) ?? []
    }

    func mayDecide(role: String?) -> Bool { roles.contains { StarPattern.matches(role ?? "", $0) } }
}
