import CeleryMonitor
import CeleryWorker
import ChardMonitorModel
import ProcessEngine

/// Commands read what they show through these, as the monitor does.
extension Celery {
    func redactedFlow() throws -> RedactedFlow { RedactedFlow(try FlowControl(self), configuration.redaction) }

    func redacted(_ engine: ProcessEngine) -> RedactedProcesses { RedactedProcesses(engine, configuration.redaction) }
}
