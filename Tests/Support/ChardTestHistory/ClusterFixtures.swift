import CeleryProtocol
import ChardConsul
import ChardHTTP
import ChardMonitorModel
import Foundation
import OrderedCollections

/// What Consul and autoscalers report.
extension Fixture {
    /// The start of the current minute, because the history selects samples by their age.
    package static let minute = (Date().timeIntervalSince1970 / 60).rounded(.down) * 60

    package static func instance(
        _ id: String,
        _ statuses: [String] = ["passing"],
        service: String = "chard-worker",
        meta: [String: String] = [:]
    ) -> ConsulInstance {
        ConsulInstance(
            id: id,
            service: service,
            node: "n",
            address: "10.0.0.1",
            port: 80,
            meta: meta,
            checks: statuses.enumerated().map {
                .init(id: "\(id)/\($0)", name: "health", status: $1, output: "said \($1)")
            }
        )
    }

    package static func worker(_ name: String, _ status: String) -> ServicesPicture.Instance {
        .init(consul: instance(name, [status], meta: ["kind": "worker", "name": name]))
    }

    package static func status(
        _ replicas: Int,
        waiting: Double? = 240,
        leader: Bool = true,
        by name: String = "autoscaler@a",
        at time: Double = minute
    ) -> CeleryMap {
        let service: CeleryValue = [
            "service": "chard_inference", "queues": ["inference"], "min": 1, "max": 5, "replicas": .int(replicas),
            "running": 2, "wanted": 4, "reason": "more waits", "cooldown": 42.5,
            "metrics": ["queue_length": waiting.map { .double($0) } ?? .null, "cpu": 71, "strange": "text"],
        ]
        return [
            "type": "autoscaler-status", "hostname": .string(name), "timestamp": .double(time), "leader": .bool(leader),
            "dry_run": false, "interval": 15, "services": [service, 7],
        ]
    }
}
