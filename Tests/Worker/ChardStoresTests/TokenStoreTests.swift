import CeleryProtocol
import ChardClient
import ChardStores
import ChardTestSettings
import OrderedCollections
import Testing

/// Which copies of a message may start, in Redis and in memory.
struct TokenStoreTests {
    private func moved(
        _ token: MessageToken,
        _ more: CeleryMap = [:],
        claim: MessageToken.Claim = .unknown
    ) throws -> MessageToken {
        var headers = more
        MessageToken.renew(in: &headers, orUse: token, claim: claim)
        return try #require(MessageToken(text: headers[TaskMessage.tokenHeader]?.stringValue))
    }

    private func redelivered(_ token: MessageToken) -> MessageToken {
        var token = token
        token.isRepeat = true
        return token
    }

    @Test(arguments: StoreUnderTest.available) func oneCopyStarts(kind: StoreUnderTest) async throws {
        let token: MessageToken = MessageToken()
        let again: CeleryMap = [TaskMessage.againHeader: true]
        let rejected: CeleryMap = ["x-death": [["reason": "rejected"]]]
        let first = try moved(token)
        let second = try moved(token, again)
        let cases: [(String, [MessageToken], [Bool])] = [
            ("a repeated send", [token, token.repeated], [true, false]),
            ("the repeat overtakes", [token.repeated, token], [true, false]),
            ("a redelivery", [token, redelivered(token), redelivered(token)], [true, true, true]),
            ("a repeated move", [first, second], [true, false]),
            ("the original returns after its move", [redelivered(token), first], [true, false]),
            ("moved after a crash", [redelivered(token), second, try moved(second)], [true, true, true]),
            ("moved after a dead-letter cycle", [redelivered(token), try moved(token, rejected)], [true, true]),
            (
                "a delay queue passes on the original", [token, try moved(token, claim: .notMadeAndUnmarked)],
                [true, false]
            ),
            (
                "delayed after its claim",
                [token, try moved(try moved(token, claim: .made), claim: .notMadeAndUnmarked)], [true, true]
            ),
            (
                "a repeat returns after its move",
                [redelivered(token), try moved(redelivered(token), claim: .notMade)], [true, false]
            ),
            ("another message with that name", [token, MessageToken(name: token.name)], [true, true]),
        ]
        try await kind.use { _, store, key in
            for (name, copies, expected) in cases {
                var starts: [Bool] = []
                for copy in copies { starts.append(try await store.claim(copy, of: key + name)) }
                #expect(starts == expected, "\(name)")
            }
        }
    }

    @Test(arguments: StoreUnderTest.available) func aCheckClaimsNothing(kind: StoreUnderTest) async throws {
        let token = MessageToken()
        try await kind.use { _, store, key in
            let answers = [
                try await store.mayClaim(token.repeated, of: key),
                try await store.claim(token, of: key),
                try await store.mayClaim(token, of: key),
                try await store.mayClaim(token.repeated, of: key),
            ]
            #expect(answers == [true, true, true, false])
        }
    }

    @Test func aTokenThatHasBeenMovedTooOftenIsReplaced() throws {
        var token = redelivered(MessageToken())
        let name = token.name
        for _ in 0..<100 { token = try moved(token) }
        #expect(token.name != name)
    }

    @Test(arguments: StoreUnderTest.available) func aNameIsTakenOnce(kind: StoreUnderTest) async throws {
        try await kind.use { _, store, key in
            try await store.assign([(key, "a")])
            try await store.forget("of an identical message", of: key)
            #expect(try await store.takeName(of: key, olderThan: .seconds(600)) == .recent)
            #expect(try await store.takeName(of: key, olderThan: .zero) == .taken("a"))
            #expect(try await store.takeName(of: key, olderThan: .zero) == .missing)
            try await store.assign([(key, "b")])
            try await store.forget("b", of: key)
            #expect(try await store.takeName(of: key, olderThan: .zero) == .missing)
        }
    }
}
