import Foundation
import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardSettings

struct KeyMeaningTests {
    private static func arguments(_ kwargs: CeleryMap, headers: CeleryMap = [:]) -> FlowArguments {
        var arguments = FlowArguments(args: [], kwargs: kwargs, parameters: [])
        arguments.readHeaders(.celeryDefault) { headers[$0] }
        return arguments
    }

    /// `Tests/Python/test_duplicates.py` checks that Python sends each value as the fixture's `json`.
    @Test func valuesHaveTheKeysOfTheFixture() throws {
        let url = try #require(
            Bundle.module.url(forResource: "keys", withExtension: "json", subdirectory: "Fixtures/flow")
        )
        let rows = try JSONParser.parse(Array(Data(contentsOf: url))).arrayValue ?? []
        #expect(rows.count > 20)
        for row in rows {
            let value = try #require(row["json"])
            let limit = try #require(row["limit"]?.stringValue)
            let arguments = Self.arguments(["x": value])
            let duplicate = try #require(row["duplicate"]?.stringValue)
            #expect(arguments.key(["x"]) == "x=\(limit)")
            #expect(Uniqueness().claimKey("t", arguments) == "t\tx=\(duplicate)")
            #expect(Debounce(.seconds(1), key: "x").burstKey("t", arguments) == "t\tx=\(duplicate)")
            #expect(AgentID.text(value) == row["agent"]?.stringValue)
            for text in [limit] + (row["matches"]?.arrayValue ?? []).compactMap(\.stringValue) {
                #expect(arguments.has("x", value: text), "\(value) is \(text)")
            }
            for text in (row["misses"]?.arrayValue ?? []).compactMap(\.stringValue) {
                #expect(!arguments.has("x", value: text), "\(value) is not \(text)")
            }
        }
    }

    @Test(arguments: [[], ["x"]]) func ownersHaveNoDuplicatesInCommon(key: [String]) {
        let owners: [CeleryMap] = [
            [:], ["tenant_id": 7], ["tenant_id": 8], ["tenant_id": ""], ["chard_client": "7"], ["tenant_id": [7]],
            ["tenant_id": 7, "chard_client": "a"], ["tenant_id": 7, "chard_client": "b"],
            ["tenant_id": "7,chard_client=a"],
        ]
        var debounce = Debounce(.seconds(1))
        debounce.key = key
        let all = owners.map { Self.arguments(["x": 1], headers: $0) }
        #expect(Set(all.compactMap { Uniqueness(key: key).claimKey("t", $0) }).count == owners.count)
        #expect(Set(all.compactMap { debounce.burstKey("t", $0) }).count == owners.count)
        #expect(Set(all.map { $0.key(key) }).count == 1, "they share a limit")
    }

    @Test func theKeyNamesItsOwnerAndIsUnchangedWithoutOne() {
        func key(_ headers: CeleryMap) -> String? {
            Uniqueness(key: ["x"]).claimKey("t", Self.arguments(["x": 1], headers: headers))
        }
        #expect(key([:]) == "t\tx=1" && key(["tenant_id": nil, "session_id": "s"]) == "t\tx=1")
        #expect(key(["chard_client": "shop", "tenant_id": 7]) == "t\t[tenant_id=7,chard_client=shop] x=1")
        let inherited: CeleryMap = [
            "chard_client": "shop", "tenant_id": 7, "chard_inherited": "tenant_id,chard_client",
        ]
        #expect(key(inherited) == "t\t[tenant_id=7] x=1")
        #expect(key(["tenant_id": "7"]) == key(["tenant_id": 7]))
    }

    @Test func sessionsAndAgentsCountAsArguments() {
        let headers: [CeleryMap] = [[:], ["session_id": "a"], ["session_id": "b"], ["agent_id": "a"]]
        #expect(Set(headers.map { Uniqueness().claimKey("t", Self.arguments([:], headers: $0)) }).count == 4)
    }

    @Test func limitsAndPausesCanNameTheOwner() {
        let arguments = Self.arguments(["chard_client": "other"], headers: ["tenant_id": 7, "chard_client": "shop"])
        #expect(arguments.key(["tenant_id", "chard_client"]) == "tenant_id=7,chard_client=shop")
        #expect(arguments.has("tenant_id", value: "7") && arguments.has("chard_client", value: "shop"))

        let child = Self.arguments(["tenant_id": 8], headers: ["tenant_id": 7, "chard_inherited": "tenant_id"])
        #expect(child.key(["tenant_id"]) == "tenant_id=8" && !child.has("tenant_id", value: "7"))
        #expect(!arguments.has("tenant_id", value: "8"))
    }

    @Test func aKeywordDoesNotHideBehindAPositionalOnlyParameter() {
        let keys = [2, 3].map { FlowArguments(args: [1], kwargs: ["a": .int($0)], parameters: ["a"]).all }
        #expect(keys[0] != keys[1])
    }
}
