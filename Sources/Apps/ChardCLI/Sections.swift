import CeleryMonitor
import CeleryWorker
import ChardAutoscaler
import ChardBuiltinTasks
import ChardGateway
import ChardOutbox
import ProcessEngine

/// The sections of queues.yaml that belong to the tasks of `chard` rather than to every worker.
enum Sections {
    static let all: [any SettingsSection.Type] = BuiltinTasks.sections + [
        MonitorSettings.self, AutoscaleSettings.self, RelaySettings.self, ProcessSettings.self, GatewaySettings.self,
    ]
}
