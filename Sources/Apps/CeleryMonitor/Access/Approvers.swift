import CeleryWorker
import ChardIO
import ChardWeb

/// Who may decide the approvals of each role (`monitor.access.approvers` in queues.yaml).
struct Approvers: Sendable, Hashable {
    /// The users and groups that have one role.
    struct Members: Sendable, Hashable {
        /// User names, token names and lowercase email addresses.
        var people: Set<String> = []
        /// Values of the groups claim.
        var groups: Set<String> = []
    }

    /// The members of each role. If there are no roles, every operator may decide every approval.
    var roles: [String: Members] = [:]

    init() {}

    init(reading reader: SettingsReader) {
        let keys = ConfigKeys.ApproverKeys.self
        for role in reader.names {
            let entry = reader.section(named: role, known: keys.all)
            let people = (entry.values(keys.people) ?? []).map(\.text)
            roles[role] = Members(
                people: Set(people.map(Self.normalized)),
                groups: Set((entry.values(keys.groups) ?? []).map(\.text))
            )
        }
    }

    /// The roles of a configured user or token.
    func roles(of name: String) -> Set<String> {
        let name = Self.normalized(name)
        return Set(roles.filter { $0.value.people.containsExactly(name) }.keys)
    }

    /// Email addresses are case-insensitive, but names are not.
    private static func normalized(_ name: String) -> String {
        name.contains(ascii: "@") ? name.asciiLowercased() : name
    }

    /// The roles of a token's subject. An email address counts only if the issuer has verified it.
    func roles(_ claims: Claims, groups claim: String, trustsUnverified: Bool = false) -> Set<String> {
        let email = claims.email(trustsUnverified: trustsUnverified)
        let groups = claims.roles(claim)
        let granted = roles.filter { _, members in
            let isNamed = email.map(members.people.containsExactly) ?? false
            return isNamed || groups.contains(where: members.groups.containsExactly)
        }
        return Set(granted.keys)
    }

    /// Why the user may not decide, or nil if they may.
    ///
    /// - Parameter role: The role that the step names, if any.
    func denial(of identity: Identity, for role: String?) -> String? {
        guard let role, !roles.isEmpty else {
            return identity.role >= .operator_ ? nil : "\(identity.name) is a viewer; this requires the operator role"
        }
        guard !identity.approves.contains(role) else { return nil }
        return "this requires the \(role) role, which \(identity.name) does not have; approvers: \(text(role))"
    }

    /// A readable list of the approvers.
    func text(_ role: String) -> String {
        guard let members = roles[role] else { return "none in monitor.access.approvers for \(role)" }
        let names = members.people.sorted() + members.groups.sorted().map { "the group \($0)" }
        return names.isEmpty ? "none configured" : names.joined(separator: ", ")
    }
}
