import CeleryWorker
import Testing

@testable import ChardGateway

@Suite struct TenantOverlapsTests {
    private func overlaps(_ one: String, _ other: String) throws -> [String] {
        try AccessFixture.settings("clients: {a: {\(one)}, b: {\(other)}}").tenantOverlaps
    }

    @Test(arguments: [
        ("*", "*", true), ("t7*", "t77*", true), ("7:*", "*:8", true), ("cart", "cart", true), ("cart", "c*t", true),
        ("[!a]*", "[!b]*", true), ("[a-m]*", "[m-z]*", true), ("?:*", "8:*", true),
        ("7:*", "77:*", false), ("*:7", "*:77", false), ("cart", "carts", false), ("[a-l]*", "[m-z]*", false),
        ("[!a]*", "a*", false), ("c?rt", "cart", false),
    ])
    func theSessionsOfTwoTenantsMustNotOverlap(one: String, other: String, isOverlap: Bool) throws {
        let found = try overlaps("tenant: 7, sessions: ['\(one)']", "tenant: 8, sessions: ['\(other)']")
        #expect(found.count == (isOverlap ? 1 : 0))
    }

    @Test func patternsOverlapExactlyIfANameMatchesBoth() {
        func words(of parts: [String], upTo length: Int) -> [String] {
            guard length > 0 else { return [""] }
            return [""] + words(of: parts, upTo: length - 1).flatMap { word in parts.map { $0 + word } }
        }
        let names = words(of: ["a", "b"], upTo: 6)
        let patterns = words(of: ["a", "b", "*", "[!a]"], upTo: 3).filter { $0.contains("*") || !$0.contains("[") }
        let matches = patterns.map { text in
            let pattern = GlobPattern(text)
            return (pattern, Set(names.filter(pattern.matches)))
        }
        for (one, own) in matches {
            let wrong = matches.filter { one.overlaps($0.0) == own.isDisjoint(with: $0.1) }
            #expect(wrong.isEmpty, "\(one) and \(wrong.map(\.0))")
        }
    }

    @Test(arguments: ["tenant: '7', ", "tenant: '*', ", ""])
    func otherClientsMayShareATenantsData(tenant: String) throws {
        let shared = "sessions: ['*'], processes: ['*'], project: shop"
        #expect(try overlaps("tenant: 7, \(shared)", tenant + shared).isEmpty)
    }

    @Test func twoTenantsMustNotShareProcesses() throws {
        let seven = "tenant: 7, processes: [order]"
        #expect(try overlaps(seven, "tenant: 8, processes: [order]").isEmpty)
        #expect(try overlaps(seven, "tenant: 8, processes: [refund], project: gateway.a").isEmpty)
        #expect(try overlaps(seven, "tenant: 8, processes: ['*'], project: gateway.a").count == 1)
    }
}
