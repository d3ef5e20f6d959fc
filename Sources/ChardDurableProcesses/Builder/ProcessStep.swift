import CeleryProtocol
import OrderedCollections

/// A step of a ``DurableProcess``, to which others can refer. What is added to it counts until the process is defined.
public struct ProcessStep<Result>: ProcessStepReference {
    let builder: ProcessBuilder
    let place: Int
    public let name: String

    /// What it has returned.
    public var result: ProcessValue<Result> { ProcessValue(path: "\(name).result") }
    /// Why it has failed; null: it has not.
    public var error: ProcessValue<String?> { ProcessValue(path: "\(name).error") }
    /// `done`, `failed` or `skipped`.
    public var status: ProcessValue<String> { ProcessValue(path: "\(name).status") }

    private func with(_ key: String, _ value: CeleryValue) -> Self {
        builder.steps[place].content[key] = value
        return self
    }

    /// Begins when these are over. Those that it asks for something need not be named.
    ///
    /// - Parameter steps: In any order.
    @discardableResult
    public func after(_ steps: any ProcessStepReference...) -> Self {
        let known = builder.steps[place].content["after"]?.arrayValue ?? []
        return with("after", .array(known + steps.map { .string($0.name) }))
    }

    /// Is passed over without that; its result is null then.
    ///
    /// - Parameter condition: Compares inputs and results.
    @discardableResult
    public func when(_ condition: ProcessCondition) -> Self { with("when", .string(condition.text)) }

    /// Is passed over unless that is so.
    ///
    /// - Parameter value: An input or a result.
    @discardableResult
    public func when(_ value: ProcessValue<Bool>) -> Self { with("when", .string("\(value)")) }

    /// The process goes on when it fails.
    @discardableResult
    public func optional() -> Self { with("optional", true) }

    /// Is tried again, beyond the retries of the task itself.
    ///
    /// - Parameters:
    ///   - count: Tries after the first.
    ///   - backoff: Before the first of them; each waits twice as long as the one before.
    @discardableResult
    public func retries(_ count: Int, backoff: Duration = .seconds(1)) -> Self {
        _ = with("retries", .int(count))
        return with("backoff", ProcessBuilder.span(backoff))
    }

    /// How long a try may take.
    ///
    /// - Parameter limit: Then it has failed.
    @discardableResult
    public func within(_ limit: Duration) -> Self { with("within", ProcessBuilder.span(limit)) }

    /// Takes back what it did, when the process fails later.
    ///
    /// - Parameters:
    ///   - task: The name of the task that does.
    ///   - queue: Where it is sent; nil: as ever.
    ///   - args: What it gets, of the step's result; nil: that result.
    @discardableResult
    public func undo(
        _ task: String,
        queue: String? = nil,
        _ args: ((ProcessValue<Result>) -> [any ProcessArgument])? = nil
    ) -> Self {
        with("undo", .map(ProcessBuilder.call(task, args?(ProcessValue(path: "result")), queue: queue)))
    }

    /// Runs its task once for each item of a list: ``ProcessBuilder/item``, whose place is ``ProcessBuilder/index``.
    ///
    /// - Parameters:
    ///   - list: 10,000 items at most.
    ///   - atOnce: How many of them beside each other; nil: all.
    @discardableResult
    public func each(_ list: some ProcessArgument, atOnce: Int? = nil) -> ProcessStep<[Result]> {
        _ = with("each", list.processArgument)
        if let atOnce { _ = with("at_once", .int(atOnce)) }
        return ProcessStep<[Result]>(builder: builder, place: place, name: name)
    }
}

/// A step of any result.
public protocol ProcessStepReference {
    var name: String { get }
}
