public import CeleryProtocol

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
