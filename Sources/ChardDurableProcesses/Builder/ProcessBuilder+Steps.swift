public import CeleryProtocol
import OrderedCollections

extension ProcessBuilder {
    /// Sends a task and waits for its end.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - task: The name of the task, in whatever language.
    ///   - args: Its positional arguments.
    ///   - kwargs: Its keyword arguments.
    ///   - queue: Where it is sent; nil: as ever.
    ///   - priority: Of its message.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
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

    /// Waits until somebody has decided; returns `approved`, `by` and `comment`. Refused, or late, it has failed.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - role: Who may decide; nil: anybody.
    ///   - limit: How long there is time.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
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
        if let limit { content["within"] = Self.span(limit) }
        return step(name, ["approval": .map(content)], file, line)
    }

    /// Waits for a signal and returns its value; one that came earlier counts.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - signal: What it is called.
    ///   - limit: How long there is time; then it has failed.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
    @discardableResult
    public func wait(
        _ name: String,
        signal: String,
        within limit: Duration? = nil,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<CeleryValue> {
        var content: CeleryMap = ["signal": .string(signal)]
        if let limit { content["within"] = Self.span(limit) }
        return step(name, ["wait": .map(content)], file, line)
    }

    /// Waits for some time.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - time: How long.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
    @discardableResult
    public func wait(_ name: String, for time: Duration, file: String = #fileID, line: Int = #line) -> ProcessStep<Void>
    {
        step(name, ["wait": Self.span(time)], file, line)
    }

    /// Waits until a time.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - time: ISO 8601, or seconds since 1970.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
    @discardableResult
    public func wait(
        _ name: String,
        until time: some ProcessArgument,
        file: String = #fileID,
        line: Int = #line
    ) -> ProcessStep<Void> {
        step(name, ["wait": ["until": time.processArgument]], file, line)
    }

    /// Starts another process and waits for its end; returns its output.
    ///
    /// - Parameters:
    ///   - name: The step's.
    ///   - process: What the other is called.
    ///   - version: One or a range, such as `^1`.
    ///   - input: What it is started with.
    ///   - file: Named in complaints.
    ///   - line: Named in complaints.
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
}
