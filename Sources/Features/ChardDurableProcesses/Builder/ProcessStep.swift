import CeleryProtocol
import OrderedCollections

/// A step of a ``DurableProcess``. Its methods change the step in place, until the process is defined.
public struct ProcessStep<Result>: ProcessStepReference {
    let builder: ProcessBuilder
    /// The step's position in the builder's steps.
    let index: Int
    public let name: String

    /// The value that the step returned.
    public var result: ProcessValue<Result> { ProcessValue(path: "\(name).result") }
    /// The step's error message, or null if it did not fail.
    public var error: ProcessValue<String?> { ProcessValue(path: "\(name).error") }
    /// The type of its error, such as `CardDeclined` or `Timeout`, or null if it did not fail.
    public var errorType: ProcessValue<String?> { ProcessValue(path: "\(name).error_type") }
    /// `done`, `failed` or `skipped`. In `finally` it can also be `undone` or `pending`.
    public var status: ProcessValue<String> { ProcessValue(path: "\(name).status") }

    /// Sets a key of the step's definition.
    private func with(_ key: String, _ value: CeleryValue) -> Self {
        builder.steps[index].content[key] = value
        return self
    }

    /// Starts when these steps have finished. Steps whose values it uses need not be listed.
    ///
    /// - Parameter steps: In any order.
    @discardableResult
    public func after(_ steps: any ProcessStepReference...) -> Self {
        let existing = builder.steps[index].content["after"]?.arrayValue ?? []
        return with("after", .array(existing + steps.map { .string($0.name) }))
    }

    /// Skips the step if the condition is false. Its result is then null.
    ///
    /// - Parameter condition: If it uses ``ProcessBuilder/item``, it filters the items instead.
    @discardableResult
    public func when(_ condition: ProcessCondition) -> Self { with("when", .string(condition.text)) }

    /// Skips the step if the value is false. Its result is then null.
    ///
    /// - Parameter value: An input or a result.
    @discardableResult
    public func when(_ value: ProcessValue<Bool>) -> Self { with("when", .string("\(value)")) }

    /// Continues the process if the step fails.
    @discardableResult
    public func optional() -> Self { with("optional", true) }

    /// Retries the step, in addition to the task's own retries.
    ///
    /// - Parameters:
    ///   - count: The number of attempts after the first.
    ///   - backoff: The delay before the first retry. It doubles each time.
    @discardableResult
    public func retries(_ count: Int, backoff: Duration = .seconds(1)) -> Self {
        _ = with("retries", .int(count))
        return with("backoff", ProcessBuilder.durationValue(backoff))
    }

    /// Names errors that ``retries(_:backoff:)`` does not retry.
    ///
    /// - Parameter errors: Exception classes, as `Class` or `module.Class`. Subclasses do not match.
    @discardableResult
    public func noRetry(_ errors: String...) -> Self {
        let existing = builder.steps[index].content["no_retry"]?.arrayValue ?? []
        return with("no_retry", .array(existing + errors.map(CeleryValue.string)))
    }

    /// Runs another step instead of failing the process. Steps that come only after this one are then skipped.
    ///
    /// ```swift
    /// let charge = process.task("charge", "shop.charge")
    /// charge.catch("CardDeclined", with: process.task("invoice", "shop.invoice", [charge.error]))
    /// ```
    ///
    /// - Parameters:
    ///   - errors: Exception classes, as `Class` or `module.Class`, or none for all. The first match applies.
    ///   - handler: Runs only if one of these errors was caught. It can serve only one step.
    @discardableResult
    public func `catch`(_ errors: String..., with handler: some ProcessStepReference) -> Self {
        var branches = builder.steps[index].content["catch"]?.mapValue ?? [:]
        for error in errors.isEmpty ? [ErrorType.wildcardPattern] : errors where branches[error] == nil {
            branches[error] = .string(handler.name)
        }
        return with("catch", .map(branches))
    }

    /// Declares that two successful attempts have the effect of one, so that a duplicate needs no compensation.
    @discardableResult
    public func idempotent() -> Self { with("idempotent", true) }

    /// Repeats the step, or several steps, until a condition is true.
    ///
    /// ```swift
    /// process.task("poll", "shop.status").repeat(every: .seconds(30), max: 20) { $0.state == "ready" }
    /// ```
    ///
    /// - Parameters:
    ///   - start: An earlier step at which each round starts. By default, only this step repeats.
    ///   - interval: The delay between two rounds.
    ///   - limit: The maximum number of rounds, up to 10,000. After that, the step fails with `LoopLimit`.
    ///   - until: Builds the condition that ends the loop from the result of this step.
    @discardableResult
    public func `repeat`(
        from start: (any ProcessStepReference)? = nil,
        every interval: Duration = .zero,
        max limit: Int,
        until: (ProcessValue<Result>) -> ProcessCondition
    ) -> Self {
        var loop: CeleryMap = ["until": .string(until(ProcessValue(path: "result")).text), "max": .int(limit)]
        if let start { loop["from"] = .string(start.name) }
        if interval != .zero { loop["every"] = ProcessBuilder.durationValue(interval) }
        return with("repeat", .map(loop))
    }

    /// Sets a timeout for each attempt.
    ///
    /// - Parameter limit: The attempt fails after this time.
    @discardableResult
    public func within(_ limit: Duration) -> Self { with("within", ProcessBuilder.durationValue(limit)) }

    /// Names the task that compensates the step if the process fails later.
    ///
    /// - Parameters:
    ///   - task: The name of the compensating task.
    ///   - queue: The queue to send it to. The default is the step's queue.
    ///   - args: Builds its arguments from the step's result. By default, it gets that result.
    @discardableResult
    public func undo(
        _ task: String,
        queue: String? = nil,
        _ args: ((ProcessValue<Result>) -> [any ProcessArgument])? = nil
    ) -> Self {
        with("undo", .map(ProcessBuilder.call(task, args?(ProcessValue(path: "result")), queue: queue)))
    }

    /// Runs its task or subprocess once per item of a list, with ``ProcessBuilder/item`` and ``ProcessBuilder/index``.
    ///
    /// - Parameters:
    ///   - list: 10,000 items at most.
    ///   - atOnce: How many items may run at the same time. The default is all.
    @discardableResult
    public func each(_ list: some ProcessArgument, atOnce: Int? = nil) -> ProcessStep<[Result]> {
        _ = with("each", list.processArgument)
        if let atOnce { _ = with("at_once", .int(atOnce)) }
        return ProcessStep<[Result]>(builder: builder, index: index, name: name)
    }
}

/// A step with any type of result.
public protocol ProcessStepReference {
    var name: String { get }
}
