public import CeleryProtocol
import OrderedCollections

/// Collects the inputs and steps of a ``DurableProcess``.
public final class ProcessBuilder {
    /// A step as it would appear in a definition file, and where the Swift source adds it.
    struct Step {
        var name: String
        var content: CeleryMap
        var file: String
        var line: Int
        var isFinally: Bool
    }

    var inputs: [(name: String, type: CeleryValue)] = []
    var steps: [Step] = []
    private var isInFinally = false

    /// A description of the process.
    public var summary: String?
    /// The value that the process returns. The default is null.
    public var output: (any ProcessArgument)?
    /// Whether finished steps are compensated when a step fails. If false, the process is stuck until you intervene.
    public var undoesOnFailure = true
    /// How long the whole process may run. After that it fails with the error type `Timeout`. The default is no limit.
    public var timeout: Duration?

    /// In steps with ``ProcessStep/each(_:atOnce:)``: the item.
    public let item = ProcessValue<CeleryValue>(path: "item")
    /// In steps with ``ProcessStep/each(_:atOnce:)``: the item's index.
    public let index = ProcessValue<Int>(path: "index")
    /// The ID of the process.
    public let id = ProcessValue<String>(path: "process.id")
    /// The project of the process, or null.
    public let project = ProcessValue<String?>(path: "process.project")
    /// The same for all attempts of a step and their compensation, and new after a compensation.
    public let idempotencyKey = ProcessValue<String>(path: "process.idempotency_key")
    /// In a loop: the number of the round, from 1.
    public let round = ProcessValue<Int>(path: "loop.round")
    /// In a loop: the result of its last step in the previous round, or null in the first round.
    public let previous = ProcessValue<CeleryValue>(path: "loop.previous")
    /// In ``finally(_:)``: `completed`, `failed` or `cancelled`.
    public let status = ProcessValue<String>(path: "process.status")
    /// In ``finally(_:)``: why the process failed or was cancelled, or null.
    public let error = ProcessValue<String?>(path: "process.error")

    init() {}

    /// Adds steps that run once at the end, after completion or after compensation. They cannot have an `undo`.
    ///
    /// ```swift
    /// process.finally { process.task("unlock", "shop.unlock", [id, process.status]) }
    /// ```
    ///
    /// - Parameter define: Adds the steps.
    public func finally(_ define: () throws -> Void) rethrows {
        let wasInFinally = isInFinally
        isInFinally = true
        defer { isInFinally = wasInFinally }
        try define()
    }

    /// A value that is calculated when the process runs, as in `process.expression("input.net * 1.19", as:
    /// Double.self)`.
    ///
    /// - Parameters:
    ///   - source: An expression without the surrounding `{{` and `}}`.
    ///   - type: The type that you expect. It is not checked.
    public func expression<Value>(_ source: String, as type: Value.Type = CeleryValue.self) -> ProcessValue<Value> {
        ProcessValue(path: "(\(source))")
    }

    /// Declares an input of the process.
    ///
    /// - Parameters:
    ///   - name: Its key in the input.
    ///   - type: `Int`, `Double`, `String`, `Bool`, a list, a dictionary, or `CeleryValue` for any type.
    ///     An optional type makes the input optional.
    @discardableResult
    public func input<Value: ProcessInputType>(_ name: String, _ type: Value.Type) -> ProcessValue<Value> {
        inputs.append((name, .string(type.processInputType)))
        return ProcessValue(path: "input.\(name)")
    }

    /// Declares an input of the process.
    ///
    /// - Parameters:
    ///   - name: Its key in the input.
    ///   - defaultValue: The value to use if the input is missing or null.
    @discardableResult
    public func input<Value: ProcessInputType & ProcessArgument>(
        _ name: String,
        default defaultValue: Value
    ) -> ProcessValue<Value> {
        inputs.append((name, ["type": .string(Value.processInputType), "default": defaultValue.processArgument]))
        return ProcessValue(path: "input.\(name)")
    }

    /// Adds a step whose keys are `content`.
    package func step<Result>(
        _ name: String,
        _ content: CeleryMap,
        _ file: String,
        _ line: Int
    ) -> ProcessStep<Result> {
        steps.append(Step(name: name, content: content, file: file, line: line, isFinally: isInFinally))
        return ProcessStep(builder: self, index: steps.count - 1, name: name)
    }

    /// A duration as a definition writes it, such as `90s`.
    static func durationValue(_ time: Duration) -> CeleryValue {
        let (seconds, attoseconds) = time.components
        let attosecondsPerMillisecond: Int64 = 1_000_000_000_000_000
        let milliseconds = Int(seconds) * 1000 + Int(attoseconds / attosecondsPerMillisecond)
        return .string(TimeSpan.text(milliseconds))
    }

    /// The keys of a task step or an `undo`.
    package static func call(
        _ task: String,
        _ args: [any ProcessArgument]?,
        kwargs: KeyValuePairs<String, any ProcessArgument> = [:],
        queue: String?
    ) -> CeleryMap {
        var content: CeleryMap = ["task": .string(task)]
        if let args { content["args"] = .array(args.map(\.processArgument)) }
        if kwargs.count > 0 { content["kwargs"] = .map(map(kwargs)) }
        if let queue { content["queue"] = .string(queue) }
        return content
    }

    /// Named arguments as a map. Of two pairs with the same key, the last one counts.
    static func map(_ pairs: KeyValuePairs<String, any ProcessArgument>) -> CeleryMap {
        CeleryMap(pairs.map { ($0.key, $0.value.processArgument) }) { _, last in last }
    }
}
