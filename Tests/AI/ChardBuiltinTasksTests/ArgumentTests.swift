import CeleryProtocol
import ChardAIClients
import ChardIO
import ChardInference
import ChardTenantStore
import Foundation
import OrderedCollections
import Testing

@testable import ChardBuiltinTasks

@Suite("The arguments of the built-in tasks")
struct ArgumentTests {
    private func bind(_ args: [CeleryValue] = [], _ kwargs: CeleryMap = [:]) throws -> StateArguments {
        try StateArguments("write", positional: ["data"], keywords: ["id", "ttl"], args: args, kwargs: kwargs)
    }

    @Test func stateArgumentsBindAsInPython() throws {
        let arguments = try bind([.null], ["id": 7, "ttl": .null])
        #expect(try arguments.value("data").isNull)
        #expect(try arguments.id("id") == "7")
        #expect(try arguments.seconds("ttl") == nil)
        #expect(throws: ExceptionRecord.self) { try bind([1, 2]) }
        #expect(throws: ExceptionRecord.self) { try bind([1], ["data": 2]) }
        #expect(throws: ExceptionRecord.self) { try bind([], ["other": 2]) }
        #expect(throws: ExceptionRecord.self) { try bind().value("data") }
    }

    @Test(arguments: [CeleryValue.int(0), .double(.nan), .double(1e10), .string("1")])
    func invalidSecondsAreRejected(ttl: CeleryValue) {
        #expect(throws: ExceptionRecord.self) { try bind([], ["ttl": ttl]).seconds("ttl") }
    }

    @Test func allConditionsOfAFilterMustHold() throws {
        let filter = try WhereArgument.filter(["topic": "x", "n": ["$gt": 1, "$in": [2]]])
        let parts: [VectorFilter] = [.equal("topic", .string("x")), .greater("n", 1), .among("n", [.int(2)])]
        #expect(filter == .all(parts))
        #expect(try WhereArgument.filter(.map([:])) == nil)
    }

    @Test func filtersKeepAllBitsOfAnInteger() throws {
        #expect(try WhereArgument.filter(["n": ["$gt": .int(.max - 1)]]) == .greater("n", .int(.max - 1)))
        let tooLarge = CeleryValue.bigInt("9223372036854775809")
        #expect(throws: ExceptionRecord.self) { try WhereArgument.filter(["n": ["$lt": tooLarge]]) }
    }

    @Test(arguments: [#"[]"#, #"{"$or": []}"#, #"{"n": {"$near": 1}}"#, #"{"n": {"$gt": "1"}}"#, #"{"n": [1]}"#])
    func invalidFiltersAreRejected(text: String) throws {
        let value = try JSONParser.parse(Array(text.utf8))
        #expect(throws: ExceptionRecord.self) { try WhereArgument.filter(value) }
    }

    @Test func timesWithoutAZoneAreUTC() throws {
        #expect(try Moment.argument("1970-01-01T00:01:00", "since") == Timestamp(microsecondsSince1970: 60_000_000))
        #expect(throws: ExceptionRecord.self) { try Moment.argument("yesterday", "since") }
    }

    @Test func modelsGetOnlyJSONTypes() throws {
        let given: CeleryValue = ["price": .decimal("1.50"), "n": [.bigInt("100000000000000000000")]]
        let expected: CeleryValue = ["price": "1.50", "n": [.double(1e20)]]
        #expect(try given.forModel(name: "tools") == expected)
        #expect(throws: InferenceError.self) { try CeleryValue.array([.bytes([1])]).forModel(name: "tools") }
    }

    @Test func errorsKeepTheirReleasedModule() {
        let error = HealthProbe.Unhealthy(reason: "", measured: .null)
        #expect(ErrorName.of(error) == "App.HealthProbe.Unhealthy")
    }
}
