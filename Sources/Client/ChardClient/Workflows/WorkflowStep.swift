public import CeleryProtocol

/// A task that takes the result of the previous task in a ``Workflow``.
///
/// The input is its first parameter, and its stored properties are the others. This declares the Python task
/// `def resize(image, width)`:
///
///     struct Resize: WorkflowStep {
///         typealias Input = String
///         typealias Output = String
///         static let name = "images.resize"
///         var width: Int
///     }
///
/// To implement a step in Swift, conform to `RunnableStep`, or register a closure for it.
public protocol WorkflowStep: Codable, Sendable {
    /// The result of the previous task. After a group, it is an array of the group's results.
    associatedtype Input: Codable & Sendable
    /// The step's result. It must be `Encodable`, or `Void`.
    associatedtype Output: Sendable = Void

    /// The task's name in messages.
    static var name: String { get }
    /// How the task is routed, retried and limited.
    static var options: TaskOptions { get }
    /// How the names of the step's properties are written in messages.
    static var parameterStyle: ParameterStyle { get }
    /// The name of the first parameter, for senders that pass the input by keyword. The default is `input`.
    static var inputName: String { get }
}

extension WorkflowStep {
    public static var options: TaskOptions { TaskOptions() }
    public static var parameterStyle: ParameterStyle { .unchanged }
    public static var inputName: String { "input" }

    /// The step as a task with all its arguments, which can be sent, tested, or be the first of a workflow.
    public func with(input: Input) -> StepWithInput<Self> { StepWithInput(input: input, step: self) }
}
