import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// What the result store keeps of a task, beside what its events told.
struct StoredResult: Sendable {
    var storedState: String?
    var storedClass: String
    var storedText: String?
    var storedValues: KeyValues?
    var storedTraceback: String?
    var storedDone: String?
    var storedNote: String?
    /// It says nothing that events have not told.
    var isSame = false
    /// Where the two disagree.
    var notes: [TaskDetailPage.Note] = []

    static let withheld = "Not shown, because it may contain a redacted argument. Use chard result to view it."
    private static let longest = 8000

    init(
        _ task: TaskRecord,
        _ meta: ResultMeta?,
        _ problem: String?,
        _ redaction: Redaction,
        commands: AppCommands = AppCommands()
    ) {
        storedClass = "other"
        guard let meta else {
            storedNote = problem
            return
        }
        let state = meta.status.rawValue
        (storedState, storedClass) = (Format.short(state, 40), Format.stateClass(state))
        if let text = Self.disagreement(task, state) {
            notes.append(TaskDetailPage.Note(noteKind: "warning", noteText: text))
        }
        if redaction.lacksSecrets(of: task) {
            storedText = commands.completing(Self.withheld)
            isSame = state == task.state
            return
        }
        let shown = redaction.value(meta.result)
        storedText =
            meta.exception.map { _ in ExceptionRecord(shown)?.pythonRepr ?? "" }
            ?? PythonRepr.repr(shown, maxLength: Self.longest)
        storedText = storedText.map { Format.short($0, Self.longest) }
        storedValues = meta.exception == nil ? KeyValues(value: shown) : nil
        storedTraceback = meta.traceback.map { Traceback.shortened(redaction.text($0), to: Self.longest) }
        storedDone = meta.doneAt.map { Format.time($0.secondsSince1970).precise }
        // The page shows a return value as the task's result.
        isSame = state == task.state && (meta.status == .success || storedText == task.exception)
    }

    /// States that both keep, when they are different ones.
    private static func disagreement(_ task: TaskRecord, _ stored: String) -> String? {
        let ended: Set = ["SUCCESS", "FAILURE", "REVOKED"]
        guard stored != task.state else { return nil }
        if ended.contains(stored), ended.contains(task.state) {
            return "Events report \(task.state), but the result backend has \(stored). The task may have run twice, "
                + "or its result was changed."
        }
        if stored == "REVOKED", task.state == "STARTED" {
            return "It was revoked after it had started. It keeps running unless you terminate it."
        }
        if ended.contains(stored) { return "The result backend has \(stored), but no event has reported that yet." }
        if ended.contains(task.state), stored != "ABORTED" {
            return "Events report \(task.state), but the result backend still has \(stored)."
        }
        return nil
    }
}
