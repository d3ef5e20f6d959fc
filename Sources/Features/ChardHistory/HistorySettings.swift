/// The history's file and retention limits, which the monitor reads from its section of queues.yaml.
package struct HistorySettings: Sendable {
    /// `:memory:` keeps no file. If it is nil, the monitor uses `HistoryLocation`.
    package var path: String?
    package var maxTasks = 1_000_000
    package var maxAge = Duration.seconds(14 * 86_400)
    /// Longer strings are truncated to this number of bytes.
    package var maxText = 8192
    /// How long offline workers and autoscalers are kept.
    package var forgetWorkersAfter = Duration.seconds(86_400)

    package init() {}
}
