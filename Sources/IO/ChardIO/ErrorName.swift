/// Names error types for clients and traces.
package enum ErrorName {
    /// The qualified name of the error's type, as `String(reflecting:)` returns it.
    ///
    /// Python clients and trace queries match on the module, so Chard's errors keep their released module names.
    package static func of(_ error: any Error) -> String {
        let name = String(reflecting: type(of: error))
        let module = name.prefix { $0 != "." }
        guard let released = releasedModules[module] else { return name }
        return released + name[module.endIndex...]
    }

    /// For each current module, the module that its errors had in the first release.
    private static let releasedModules: [Substring: String] = [
        "ChardAdmin": "CeleryWorker",
        "ChardAIClients": "Connections",
        "ChardAlerts": "CeleryMonitor",
        "ChardAMQP": "Connections",
        "ChardBeat": "CeleryWorker",
        "ChardBroker": "Connections",
        "ChardBuiltinTasks": "App",
        "ChardChildProcesses": "Connections",
        "ChardCLI": "App",
        "ChardClient": "CeleryWorker",
        "ChardCompression": "Connections",
        "ChardConfig": "CeleryWorker",
        "ChardConsul": "Connections",
        "ChardDurableProcesses": "Processes",
        "ChardEngine": "CeleryWorker",
        "ChardHTTP": "Connections",
        "ChardInference": "Inference",
        "ChardIO": "Connections",
        "ChardMail": "Connections",
        "ChardMonitorModel": "CeleryMonitor",
        "ChardOutbox": "App",
        "ChardPostgres": "Connections",
        "ChardPython": "CeleryWorker",
        "ChardRabbitMQManagement": "Connections",
        "ChardRedis": "Connections",
        "ChardSchedules": "CeleryWorker",
        "ChardSettings": "CeleryWorker",
        "ChardSharding": "Sharding",
        "ChardStores": "CeleryWorker",
        "ChardTenantStore": "TenantStore",
    ]
}
