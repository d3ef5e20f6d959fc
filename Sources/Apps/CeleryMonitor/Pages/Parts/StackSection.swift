import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// The current stack on the page of a running task.
struct StackSection: Sendable {
    struct Line: Sendable {
        var frameText: String
        /// The CSS class: `foreign` for a library, `own` for the app, or `culprit` for the app's innermost frame.
        var frameClass: String
    }

    /// The innermost line of the app's own code.
    struct Location: Sendable {
        var placeFunction: String
        var placeFile: String
        var placeCode: String?
    }

    var stackPlace: Location?
    var stackLines: [Line]
    var stackText: String
    var stackNote: String?

    /// Asks the task's worker for the stack. Returns nil unless the task is running.
    static func of(_ task: TaskRecord, _ monitor: Monitor) async -> StackSection? {
        guard task.state == "STARTED", !task.isOrphaned, let worker = task.worker,
            monitor.fleet.worker(worker)?.isAlive == true
        else { return nil }
        let stack = try? await monitor.ask(.workers) { await monitor.stacks.explained(task.id, on: worker) }
        return StackSection(stack ?? TaskStack(note: "\(worker) has not replied yet."))
    }

    init(_ stack: TaskStack) {
        let culprit = stack.frames.lastIndex(where: \.isApp)
        stackPlace = stack.culprit.map { frame in
            let file = frame.file.split(separator: "/").suffix(2).joined(separator: "/")
            return Location(
                placeFunction: frame.function,
                placeFile: file + (frame.line.map { ":\($0)" } ?? ""),
                placeCode: frame.code
            )
        }
        stackLines = stack.frames.enumerated().map { index, frame in
            let ownerClass = frame.isApp ? "own" : "foreign"
            return Line(frameText: frame.text, frameClass: index == culprit ? "culprit" : ownerClass)
        }
        stackText = stack.text
        stackNote = stack.note
    }
}
