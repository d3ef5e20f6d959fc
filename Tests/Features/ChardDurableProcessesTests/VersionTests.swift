import Testing

@testable import ChardDurableProcesses

struct VersionTests {
    @Test func ordersAsSemverDoes() throws {
        let texts = [
            "0.9.9", "1.0.0-alpha", "1.0.0-alpha.1", "1.0.0-alpha.beta", "1.0.0-beta.2", "1.0.0-beta.11", "1.0.0",
            "1.0.1", "1.10.0", "2.0.0",
        ]
        let versions = texts.compactMap(SemanticVersion.init)
        #expect(versions.map(\.description) == texts)
        #expect(versions.reversed().sorted() == versions)
    }

    @Test(arguments: [
        "", "1", "1.2", "1.2.3.4", "01.2.3", "1.2.x", "1.2.3-", "1.2.3+build", "v1.2.3", "-1.2.3",
        "1.2.99999999999999999999",
    ])
    func refuses(_ text: String) { #expect(SemanticVersion(text) == nil) }

    @Test(arguments: [
        ("*", "0.0.1 9.9.9", "1.0.0-rc.1"), ("^1", "1.0.0 1.9.9", "0.9.9 2.0.0 1.5.0-rc.1 2.0.0-rc.1"),
        ("^1.2.3", "1.2.3 1.3.0", "1.2.2 2.0.0"), ("^0.2.3", "0.2.3 0.2.9", "0.3.0 0.2.2"),
        ("^0.0.3", "0.0.3", "0.0.4"),
        ("~1.2", "1.2.0 1.2.9", "1.3.0"), ("~1", "1.0.0 1.9.0", "2.0.0"), ("1.2.3", "1.2.3", "1.2.4 1.2.2 1.2.3-rc.1"),
        ("1.x", "1.0.0 1.5.0", "2.0.0 0.9.0"), ("1.2", "1.2.0 1.2.7", "1.3.0"),
        (">=1.2 <3", "1.2.0 2.9.9", "3.0.0 1.1.9"),
        (">1.2", "1.3.0", "1.2.9"), ("<=1.2", "1.2.9 0.1.0", "1.3.0"), ("2.0.0-rc.1", "2.0.0-rc.1", "2.0.0 2.0.0-rc.2"),
        ("^2.0.0-rc.1", "2.0.0-rc.2 2.0.0 2.1.0", "2.0.0-beta 2.1.0-rc.1 3.0.0"),
    ])
    func rangesHold(_ range: String, _ inside: String, _ outside: String) throws {
        let range = try #require(VersionRange(range))
        for text in inside.split(separator: " ") {
            #expect(range.contains(try #require(SemanticVersion(String(text)))), "\(text)")
        }
        for text in outside.split(separator: " ") {
            #expect(!range.contains(try #require(SemanticVersion(String(text)))), "\(text)")
        }
    }

    @Test(arguments: ["", "^", "one", "^x", ">=2 <1", "1.x.3", "1 || 2", "^1.2.3.4"])
    func refusesRange(_ text: String) { #expect(VersionRange(text) == nil) }
}
