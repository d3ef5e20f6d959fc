import ChardMonitorModel

/// Workers whose heartbeats stopped without a shutdown.
package enum WorkerLostRule: AlertRule {
    package static let name = "worker-lost"
    package static let summary = "Time since the last heartbeat of a worker that did not shut down"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 0, hold: 10, severity: .critical)
    /// Seconds after which a lost worker is no longer reported, because machines get replaced.
    package static let memory = 3600.0

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        // Missing heartbeats mean nothing while the monitor receives no events.
        guard inputs.isListening else { return nil }
        let busy = SilentWorkers(workers: inputs.workers, reports: inputs.reports, broker: inputs.broker).busy
        return inputs.workers.compactMap { worker in
            let silence = max(0, inputs.now - worker.lastHeard)
            guard !worker.isAlive, !worker.isOffline, silence < memory, !busy.contains(worker.name) else { return nil }
            return AlertReading(
                subject: worker.name,
                value: silence,
                level: silence > settings.threshold ? .bad : .good,
                text: "\(worker.name) has sent no heartbeat for \(Format.duration(silence))",
                advice: "check that its process and machine are running; its unacknowledged tasks are redelivered"
                    + (inputs.broker.redis != nil && !worker.isChard ? " after visibility_timeout" : "")
            )
        }
    }
}

/// Machines with a high CPU load.
package enum WorkerCPURule: AlertRule {
    package static let name = "worker-cpu"
    package static let summary =
        "One-minute load average per core on a worker's machine (Chard workers only)"
    package static let unit = AlertUnit.percent
    package static let defaults = AlertRuleSettings(threshold: 80, hold: 300, severity: .warning)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        MachineLoad.loads(inputs).map { workers, load in
            let queues = workers.flatMap { inputs.reports[$0]?.queueNames ?? [] }.compactMap(inputs.broker.queue)
            return AlertReading(
                subject: workers[0],
                value: load,
                level: level(load, settings, isDraining: queues.contains { $0.backlog?.isDraining == true }),
                text: "the load per core on \(MachineLoad.name(workers)) is \(unit.text(load))",
                advice: "lower the worker's concurrency, or add machines"
            )
        }
    }

    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        MachineLoad.isKnown(subject, inputs)
    }
}

/// Machines that are low on memory.
package enum WorkerMemoryRule: AlertRule {
    package static let name = "worker-memory"
    package static let summary = "Memory use of a worker's machine or control group (Chard workers only)"
    package static let unit = AlertUnit.percent
    package static let defaults = AlertRuleSettings(threshold: 80, hold: 300, severity: .warning)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        MachineLoad.memories(inputs).map { workers, memory in
            AlertReading(
                subject: workers[0],
                value: memory,
                level: AlertReading.above(settings.threshold, memory),
                text: "memory use on \(MachineLoad.name(workers)) is \(unit.text(memory))",
                advice: "lower the worker's concurrency, restart it, or give it more memory"
            )
        }
    }

    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        MachineLoad.isKnown(subject, inputs)
    }
}
