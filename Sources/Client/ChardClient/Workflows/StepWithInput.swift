public import CeleryProtocol
import OrderedCollections

/// A ``WorkflowStep`` together with its input.
public struct StepWithInput<Step: WorkflowStep>: CeleryTask {
    public typealias Output = Step.Output

    public static var name: String { Step.name }
    public static var options: TaskOptions { Step.options }
    public static var parameterStyle: ParameterStyle { Step.parameterStyle }

    public var input: Step.Input
    public var step: Step

    init(input: Step.Input, step: Step) {
        self.input = input
        self.step = step
    }

    public init(from decoder: any Decoder) throws {
        // Parameters take their positions in the order in which they are decoded.
        input = try decoder.container(keyedBy: InputKey.self).decode(Step.Input.self, forKey: InputKey())
        step = try Step(from: decoder)
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: InputKey.self)
        try container.encode(input, forKey: InputKey())
        try step.encode(to: encoder)
    }

    private struct InputKey: CodingKey {
        var stringValue: String { Step.inputName }
        var intValue: Int? { nil }

        init() {}
        init?(stringValue: String) { nil }
        init?(intValue: Int) { nil }
    }
}

// The input is positional, as in a chain, because the name of a Python task's first parameter is unknown here.
extension StepWithInput: PositionalTask {
    func allArguments() throws -> (args: [CeleryValue], kwargs: CeleryMap) {
        ([try CeleryEncoder().encode(input)], try Self.keywords(ofStep: step))
    }

    static func keywords(ofStep step: Step) throws -> CeleryMap {
        let keywords = try keywords(of: step)
        guard keywords[parameterStyle.parameter(Step.inputName)] == nil else {
            throw CeleryError.unencodable(
                "step \(name) has a property with the name of its input, \(Step.inputName); rename it, or set inputName"
            )
        }
        return keywords
    }
}
