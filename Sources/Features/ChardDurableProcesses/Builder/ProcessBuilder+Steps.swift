public import CeleryProtocol
import OrderedCollections

extension ProcessBuilder {
    /// Sends a task and waits for it to finish.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - task: The name of the task, which can be written in any language.
    ///   - args: Its positional arguments.
    ///   - kwargs: Its keyword arguments.
    ///   - queue: The queue to send it to. By default, the routing settings decide.
    ///   - priority: The priority of its message.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func task(
        _ name: String,
        _ task: String,
        _ args: [any ProcessArgument] = [],
        kwargs: KeyValuePairs<String, any ProcessArgument> = [:],
        queue: String? = nil,
        priority: Int? = nil,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<CeleryValue> {
        var content = Self.call(task, args.isEmpty ? nil : args, kwargs: kwargs, queue: queue)
        if let priority { content["priority"] = .int(priority) }
        return step(name, content, file, line)
    }

    /// Waits for a person's decision and returns `approved`, `by` and `comment`. Fails if it is rejected or times out.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - role: The role that may decide. By default, any operator may.
    ///   - limit: The step fails after this time.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func approval(
        _ name: String,
        role: String? = nil,
        within limit: Duration? = nil,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<CeleryValue> {
        var content = CeleryMap()
        if let role { content["role"] = .string(role) }
        if let limit { content["within"] = Self.durationValue(limit) }
        return step(name, ["approval": .map(content)], file, line)
    }

    /// Waits for a signal and returns its value. A signal that arrived before the step started also counts.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - signal: The name of the signal.
    ///   - limit: The step fails after this time.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func wait(
        _ name: String,
        signal: String,
        within limit: Duration? = nil,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<CeleryValue> {
        var content: CeleryMap = ["signal": .string(signal)]
        if let limit { content["within"] = Self.durationValue(limit) }
        return step(name, ["wait": .map(content)], file, line)
    }

    /// Waits for a duration.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - time: The duration.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func wait(_ name: String, for time: Duration, file: String = #fileID, line: Int = #line) -> ProcessStep<Void>
    {
        step(name, ["wait": Self.durationValue(time)], file, line)
    }

    /// Waits until a time.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - time: ISO 8601, or seconds since 1970.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func wait(
        _ name: String,
        until time: some ProcessArgument,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<Void> {
        step(name, ["wait": ["until": time.processArgument]], file, line)
    }

    /// Starts a subprocess, waits for it to finish and returns its output.
    ///
    /// Add ``ProcessStep/each(_:atOnce:)`` to start one subprocess per item of a list.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - process: The name of the subprocess.
    ///   - version: A version, or a range such as `^1`.
    ///   - input: The input of the subprocess.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func start(
        _ name: String,
        _ process: String,
        version: String = "*",
        input: KeyValuePairs<String, any ProcessArgument> = [:],
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<CeleryValue> {
        var content: CeleryMap = ["process": .string(process), "version": .string(version)]
        if input.count > 0 { content["input"] = .map(Self.map(input)) }
        return step(name, content, file, line)
    }

    /// Waits for the first of several steps to finish and returns its name. The others and their branches are skipped.
    ///
    /// ```swift
    /// let approve = process.approval("approve", role: "manager")
    /// let late = process.wait("late", for: .seconds(86_400))
    /// process.first("decision", of: approve, late)
    /// process.task("escalate", "mail.escalate").after(late)
    /// ```
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - steps: Two or more approvals, timers or signals.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func first(
        _ name: String,
        of steps: any ProcessStepReference...,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<String> {
        step(name, ["first": .array(steps.map { .string($0.name) })], file, line)
    }

    /// Fails with the error type `Failed`. Put it in a branch, or give it a condition.
    ///
    /// - Parameters:
    ///   - name: The name of the step.
    ///   - message: The error message. It can interpolate values, as in `"no stock for \(id)"`.
    ///   - file: Reported in errors.
    ///   - line: Reported in errors.
    @discardableResult
    public func fail(_ name: String, _ message: String, file: String = #fileID, line: Int = #line) -> ProcessStep<Void>
    {
        step(name, ["fail": .string(message)], file, line)
    }
}
