import CeleryMonitor
import CeleryWorker
import ChardMonitorModel
import ProcessEngine

/// Commands read the data that they show through these wrappers, which hide sensitive values as in the monitor.
extension Celery {
    func redactedFlow() throws -> RedactedFlow { RedactedFlow(try FlowControl(self), configuration.redaction) }

    func redacted(_ engine: ProcessEngine) -> RedactedProcesses { RedactedProcesses(engine, configuration.redaction) }
}
