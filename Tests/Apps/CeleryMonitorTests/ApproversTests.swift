import ChardWeb
import Testing

@testable import CeleryMonitor

/// Who may decide the approvals of a role.
@Suite struct ApproversTests {
    private let approvers: Approvers = {
        var approvers = Approvers()
        approvers.roles = [
            "manager": .init(people: ["ann", "bob@example.org"], groups: ["leads"]), "legal": .init(people: ["ann"]),
        ]
        return approvers
    }()

    private func identity(_ role: Role, _ approves: Set<String> = []) -> Identity {
        Identity(name: "x", role: role, method: .basic, approves: approves)
    }

    @Test func namesAndGroupsAreCompared() {
        #expect(approvers.roles(of: "ann") == ["manager", "legal"])
        #expect(approvers.roles(of: "leads").isEmpty, "a group is no person")
        func roles(_ claims: [String: ClaimValue]) -> Set<String> { approvers.roles(Claims(claims), groups: "roles") }
        #expect(roles(["email": .string("Bob@Example.org"), "email_verified": .bool(true)]) == ["manager"])
        #expect(roles(["email": .string("bob@example.org")]).isEmpty, "anybody can call himself so")
        #expect(roles(["roles": .array([.string("leads")])]) == ["manager"])
        #expect(roles(["roles": .array([.string("ann"), .string("Leads")]), "sub": .string("ann")]).isEmpty)
    }

    @Test func theKelvinSignIsNoLetterK() {
        var approvers = Approvers()
        approvers.roles = ["manager": .init(people: ["kate@example.org"], groups: ["Keepers"])]
        let claims = Claims([
            "email": .string("\u{212A}ate@example.org"),
            "email_verified": .bool(true),
            "roles": .array([.string("\u{212A}eepers")]),
        ])
        #expect(approvers.roles(claims, groups: "roles").isEmpty)
    }

    @Test func whoIsNotNamedHearsWhoIs() {
        #expect(approvers.denial(of: identity(.viewer, ["manager"]), for: "manager") == nil)
        let text = approvers.denial(of: identity(.operator_, ["legal"]), for: "manager")
        #expect(
            text
                == "this requires the manager role, which x does not have; approvers: ann, bob@example.org, the group leads"
        )
        #expect(
            approvers.denial(of: identity(.operator_), for: "boss")?.contains(
                "none in monitor.access.approvers for boss"
            ) == true
        )
        #expect(approvers.denial(of: identity(.operator_), for: nil) == nil)
        #expect(approvers.denial(of: identity(.viewer, ["manager"]), for: nil) != nil)
    }

    @Test func withoutApproversOperatorsDecide() {
        #expect(Approvers().denial(of: identity(.operator_), for: "manager") == nil)
        #expect(Approvers().denial(of: identity(.viewer), for: "manager") != nil)
    }
}
