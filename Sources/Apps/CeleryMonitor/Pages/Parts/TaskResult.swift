import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import OrderedCollections

/// A task's return value: from the result backend if possible, because events have only its beginning.
struct TaskResult: Sendable {
    var resultValues: KeyValues?
    /// The result as text, for a value without parts, such as an empty list.
    var resultText: String?
    /// What is missing, and why.
    var resultNote: String?
    var downloadPath: String?

    /// A larger result can be downloaded, even if the page shows all of it.
    private static let maxBytesWithoutDownload = 1024

    /// Returns nil if there is nothing to show.
    init?(_ task: TaskRecord, _ lookup: ResultLookup, _ redaction: Redaction) {
        let meta = lookup.meta.flatMap { task.state == "SUCCESS" && $0.status == .success ? $0 : nil }
        if let meta, !redaction.lacksSecrets(of: task) {
            showStoredValue(redaction.value(meta.result), taskID: task.id)
        } else if let text = task.result {
            showEventText(text, reason: meta == nil ? lookup.problem : "The rest may contain a redacted argument.")
        } else {
            return nil
        }
    }

    /// - Parameter reason: Why the stored result is not shown instead.
    private mutating func showEventText(_ text: String, reason: String?) {
        resultValues = KeyValues(text: text)
        resultText = resultValues == nil ? text : nil
        guard text.contains("...") || text.hasSuffix("…") else { return }
        resultNote = "This is the shortened result from the task's event. \(reason ?? "")"
    }

    private mutating func showStoredValue(_ value: CeleryValue, taskID: String) {
        resultValues = value.isNull ? nil : KeyValues(value: value)
        resultText = resultValues == nil ? PythonRepr.repr(value) : nil

        let size = JSONWriter.bytes(value).count
        let isPartial = resultValues?.isPartial ?? false
        if isPartial || size > Self.maxBytesWithoutDownload { downloadPath = "/tasks/\(Format.path(taskID))/result" }
        guard isPartial else { return }
        resultNote =
            "The page shows up to \(KeyValues.maxPairs) values of \(Format.count(KeyValues.maxValueLength)) "
            + "characters. The download has all \(Format.bytes(size))."
    }
}

/// A task's stored result, or the reason why there is none.
struct ResultLookup: Sendable {
    var meta: ResultMeta?
    var problem: String?

    init(_ task: TaskRecord, _ monitor: Monitor) async {
        do {
            meta = try await monitor.storedResult(task.id)
            guard meta == nil else { return }
            problem = await monitor.formatProblem(ofResult: task.id) ?? Self.absence(task, monitor)
        } catch CeleryError.noResultBackend {
            problem = "The monitor reads results only from Redis. Your app has another result backend, or none."
        } catch let error as MonitorError {
            problem = "\(error)"
        } catch is JSONError {
            problem = await monitor.formatProblem(ofResult: task.id) ?? "The stored result is not valid JSON."
        } catch {
            problem = "Cannot query the result backend: \(error)"
        }
    }

    /// Explains why a task has no stored result.
    private static func absence(_ task: TaskRecord, _ monitor: Monitor) -> String {
        guard task.isEnded else { return "No result is stored yet." }
        if let ended = task.ended, let lifetime = monitor.celery.configuration.resultBackend.expires?.totalSeconds,
            Format.now - ended > lifetime
        {
            return "The stored result has expired. Results are kept for \(Format.duration(lifetime))."
        }
        return "No result is stored. The task ignores its result, the result has expired, or it is in another backend."
    }
}
