import CeleryProtocol
import Logging

/// Writes a task's lines to the worker's log, and emits them as events.
struct TaskLogHandler: LogHandler {
    private var inner: any LogHandler
    private let run: TaskRun
    private let events: EventSink

    init(_ inner: any LogHandler, _ run: TaskRun, _ events: EventSink) {
        self.inner = inner
        self.run = run
        self.events = events
    }

    var logLevel: Logger.Level {
        get { inner.logLevel }
        set { inner.logLevel = newValue }
    }
    var metadata: Logger.Metadata {
        get { inner.metadata }
        set { inner.metadata = newValue }
    }
    var metadataProvider: Logger.MetadataProvider? {
        get { inner.metadataProvider }
        set { inner.metadataProvider = newValue }
    }

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { inner[metadataKey: key] }
        set { inner[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        inner.log(event: event)
        events.logged(run, event.level, "\(event.message)")
    }
}
