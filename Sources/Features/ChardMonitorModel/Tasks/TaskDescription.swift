import CeleryProtocol
import OrderedCollections

/// A task's signature and options, as a Chard worker reports them for `registered(describe=True)`.
package struct TaskDescription: Sendable, Hashable {
    package var name: String
    /// The parameters that can be passed by position, in order.
    package var parameters: [String]
    /// Whether it takes more positional arguments than `parameters` names.
    package var isVariadic = false
    package var keywordOnly: [String] = []
    /// The parameters' simple annotations, such as `int` or `list | None`.
    package var types: [String: String] = [:]
    /// Whether it takes keyword arguments that `allParameters` does not name.
    package var acceptsOtherArguments = false
    /// The parameters that are known to have a default.
    package var optional: Set<String> = []
    /// The defaults that are numbers, booleans or None. Workers omit strings, which may be secrets.
    package var defaults: CeleryMap = [:]
    /// The queue that it is routed to by its name.
    package var queue: String?
    /// The options that are in effect, by Celery's names: `time_limit` in seconds, `acks_late`, `rate_limit`.
    package var options: CeleryMap = [:]
    /// `concurrency`, `unique` and `debounce`, in the long form of queues.yaml, with durations in seconds.
    package var flow: CeleryMap = [:]
    /// The online workers that have registered the task.
    package var workers: [String] = []

    package var allParameters: [String] { parameters + keywordOnly }

    package init(name: String, parameters: [String] = []) {
        self.name = name
        self.parameters = parameters
    }

    /// Reads one task's entry in a worker's reply. Names and lists are truncated, because a reply can have any size.
    package init(name: String, reply: CeleryMap) {
        func names(_ key: String) -> [String] {
            (reply[key]?.arrayValue ?? []).prefix(255).map { TaskEventReading.cut($0.stringValue ?? "", to: 255) }
        }
        self.init(name: name, parameters: names("parameters"))
        keywordOnly = names("keyword_only")
        for name in allParameters {
            types[name] = reply["types"]?[name]?.stringValue.map { TaskEventReading.cut($0, to: 255) }
        }
        isVariadic = reply["variadic"]?.boolValue ?? true
        acceptsOtherArguments = reply["other_arguments"]?.boolValue ?? true
        optional = Set(names("optional"))
        defaults = reply["defaults"]?.mapValue ?? [:]
        queue = reply["queue"]?.stringValue.map { TaskEventReading.cut($0, to: 255) }
        options = reply["options"]?.mapValue ?? [:]
        flow = reply["flow"]?.mapValue ?? [:]
    }
}
