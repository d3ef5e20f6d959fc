public import CeleryProtocol
import OrderedCollections

/// Takes the inputs and steps of a ``DurableProcess``, in their order.
public final class ProcessBuilder {
    struct Step {
        var name: String
        var content: CeleryMap
        var file: String
        var line: Int
    }

    var inputs: [(name: String, type: CeleryValue)] = []
    var steps: [Step] = []

    /// What the process is about.
    public var summary: String?
    /// What it returns; nil: null.
    public var output: (any ProcessArgument)?
    /// Whether what was done is undone when a step has failed; else the process waits until somebody decides.
    public var undoesOnFailure = true

    /// In steps with ``ProcessStep/each(_:atOnce:)``: the item.
    public let item = ProcessValue<CeleryValue>(path: "item")
    /// In steps with ``ProcessStep/each(_:atOnce:)``: the item's place.
    public let index = ProcessValue<Int>(path: "index")
    /// The process's own id.
    public let id = ProcessValue<String>(path: "process.id")
    /// The project that it is for; null: none.
    public let project = ProcessValue<String?>(path: "process.project")

    init() {}

    /// A value that the process is started with.
    ///
    /// - Parameters:
    ///   - name: Its key.
    ///   - type: `Int`, `Double`, `String`, `Bool`, a list, a dictionary, or `CeleryValue` for any; an optional may be left out.
    @discardableResult
    public func input<Value: ProcessInputType>(_ name: String, _ type: Value.Type) -> ProcessValue<Value> {
        inputs.append((name, .string(type.processInputType)))
        return ProcessValue(path: "input.\(name)")
    }

    /// A value that the process is started with.
    ///
    /// - Parameters:
    ///   - name: Its key.
    ///   - standard: What it is when it is left out.
    @discardableResult
    public func input<Value: ProcessInputType & ProcessArgument>(
        _ name: String,
        default standard: Value
    ) -> ProcessValue<Value> {
        inputs.append((name, ["type": .string(Value.processInputType), "default": standard.processArgument]))
        return ProcessValue(path: "input.\(name)")
    }

    package func step<Result>(
        _ name: String,
        _ content: CeleryMap,
        _ file: String,
        _ line: Int
    ) -> ProcessStep<Result> {
        steps.append(Step(name: name, content: content, file: file, line: line))
        return ProcessStep(builder: self, place: steps.count - 1, name: name)
    }

    static func span(_ time: Duration) -> CeleryValue {
        let (seconds, attoseconds) = time.components
        return .string(TimeSpan.text(Int(seconds) * 1000 + Int(attoseconds / 1_000_000_000_000_000)))
    }

    /// A task as definitions have it.
    ///
    /// - Parameter args: nil: they are not given.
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

    static func map(_ pairs: KeyValuePairs<String, any ProcessArgument>) -> CeleryMap {
        CeleryMap(pairs.map { ($0.key, $0.value.processArgument) }) { $1 }
    }
}
