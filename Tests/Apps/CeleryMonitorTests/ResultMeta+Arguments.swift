import CeleryProtocol
import OrderedCollections

extension ResultMeta {
    /// What `result_extended` stores when a task starts, from which the monitor can retry it.
    static func withArguments(_ args: [CeleryValue] = []) -> ResultMeta {
        ResultMeta(taskID: "a", status: .started, extended: Extended(args: .array(args), kwargs: [:]))
    }
}
