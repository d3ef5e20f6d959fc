import Testing

@testable import ChardClient
@testable import ChardConfig
@testable import ChardEngine
@testable import ChardSettings

struct DuplicateKeyTests {
    private static func all(_ args: [CeleryValue], _ kwargs: CeleryMap = [:]) -> String {
        FlowArguments(args: args, kwargs: kwargs, parameters: []).all
    }

    @Test func differentArgumentsHaveDifferentKeys() {
        let calls: [[CeleryValue]] = [
            ["a,b", "c"], ["a", "b,c"], ["a", "b", "c"], [.null], ["null"], [1], ["1"], [true], ["true"], [""], [],
            ["", ""],
            [[1, 2]], ["[1, 2]"], ["x=1"], ["\"1\""], [["a": 1]], [["a": "1"]],
        ]
        let keys =
            calls.map { Self.all($0) } + [
                Self.all([], ["x": 1]), Self.all([], ["x": "1"]), Self.all([], ["x=1,y": 2]),
                Self.all([], ["x": 1, "y": 2]),
            ]
        #expect(Set(keys).count == keys.count)
    }

    @Test func theOrderOfAMapDoesNotMatter() {
        #expect(Self.all([[["a": 1, "b": ["c": 2, "d": 3]]]]) == Self.all([[["b": ["d": 3, "c": 2], "a": 1]]]))
    }

    @Test func aTaskWithoutItsKeyIsADuplicateOfNothing() {
        let rule = Uniqueness(key: ["order_id"])
        #expect(rule.claimKey("t", FlowArguments(args: [101], kwargs: [:], parameters: [])) == nil)
        #expect(
            rule.claimKey("t", FlowArguments(args: [101], kwargs: [:], parameters: ["order_id"])) == "t\torder_id=101"
        )
        #expect(
            rule.claimKey("t", FlowArguments(args: [], kwargs: ["order_id": .null], parameters: []))
                == "t\torder_id=null"
        )
    }

    @Test func aPauseUnderstandsPythonsSpelling() {
        let arguments = FlowArguments(args: [], kwargs: ["bulk": true, "name": "true"], parameters: [])
        #expect(arguments.has("bulk", value: "True") && arguments.has("bulk", value: "true"))
        #expect(!arguments.has("bulk", value: "False") && !arguments.has("name", value: "True"))
    }

    @Test(
        arguments: [
            (["errbacks": [["task": "e"]]], false), (["chain": []], true), (["callbacks": [["task": "c"]]], true),
        ] as [(CeleryMap, Bool)]
    )
    func errbacksAloneMakeNoWorkflow(embed: CeleryMap, continues: Bool) {
        #expect(TaskBody.values(args: [], kwargs: [:], embed: embed).continuesWorkflow == continues)
    }

    @Test(arguments: [("order", true), ("order.customer", true), ("0", true), ("1", false), ("oder", false)])
    func aKeyMustBeAParameter(key: String, isValid: Bool) {
        let registry = TaskRegistry()
        registry.register(
            RegisteredTask(name: "t", options: TaskOptions(unique: Uniqueness(key: [key])), parameterNames: ["order"]) {
                _ in []
            }
        )
        let result = Result { try FlowKeyCheck.check(registry, .celeryDefault) }
        #expect(((try? result.get()) != nil) == isValid)
        if key == "oder" { #expect("\(result)".contains("did you mean")) }
    }
}
