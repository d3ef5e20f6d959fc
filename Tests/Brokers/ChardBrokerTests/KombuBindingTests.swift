import Testing

@testable import ChardRedisBroker

/// The expected values are those of kombu 5.7's `TopicExchange`.
@Suite struct KombuBindingTests {
    private static let keys = [
        "a", "a.", "a.b", "a.b.c", "orders", "orders.eu.new", "a-b.c_d.é", "p.x.", "p.q.x.y", ".x.y",
    ]

    @Test(arguments: [
        ("a.*", #"^a\.[^\.]+$"#, ["a.b"]),
        ("orders.#", #"^orders\..*?$"#, ["orders.eu.new"]),
        ("#", "^.*?$", keys),
        ("a-b.c_d.é", #"^a\-b\.c\_d\.é$"#, ["a-b.c_d.é"]),
        ("*.x.#", #"^[^\.]+\.x\..*?$"#, ["p.x."]),
    ])
    func topicsAreWrittenAndMatchedAsByKombu(key: String, pattern: String, matches: [String]) {
        let binding = KombuBinding(key: key, isTopic: true, queue: "q")
        #expect(binding.member(separator: "|") == "\(key)|\(pattern)|q")
        #expect(KombuBinding(member: binding.member(separator: "|"), separator: "|", routingKey: "a") == binding)
        #expect(Self.keys.filter(binding.matches) == matches)
    }

    @Test func aStarOfOlderVersionsSpansWords() throws {
        let binding = try #require(KombuBinding(member: #"a.*|^a\..*?[^\.]$|q"#, separator: "|", routingKey: "a"))
        #expect(Self.keys.filter(binding.matches) == ["a.b", "a.b.c"])
    }

    @Test func namesMayContainTheSeparator() {
        let binding = KombuBinding(member: "eu:pay::eu:pay", separator: ":", routingKey: "eu:pay")
        #expect(binding == KombuBinding(key: "eu:pay", isTopic: false, queue: "eu:pay"))
    }
}
