import CeleryWorker
import ChardDocker
import Testing

@testable import ChardAutoscaler

@Suite("autoscale: in queues.yaml")
struct AutoscaleSettingsTests {
    private func settings(_ yaml: String, _ environment: [String: String] = [:]) throws -> AutoscaleSettings {
        WorkerConfiguration.register(sections: [AutoscaleSettings.self])
        return try WorkerConfiguration.parse(yaml, environment: environment).section(AutoscaleSettings.self)
    }

    @Test func servicesInheritAndNameTheirStack() throws {
        let settings = try settings(
            """
            autoscale:
              docker: tcp://manager
              stack: chard
              defaults: {max: 20, cpu: none, cooldown: {up: 30s}}
              services:
                worker-inference: {queues: [inference, health], min: 3, queue_length: {up: 500}}
                chard_worker-training: {queues: training, memory: none, oldest_message: 2s, cooldown: {down: 10m}}
            """,
            ["CHARD_AUTOSCALE_SERVICES_WORKER_INFERENCE_MAX": "50"]
        )
        #expect(settings.docker.description == "http://manager:2375")
        #expect(settings.services.map(\.name) == ["chard_worker-inference", "chard_worker-training"])
        let (first, second) = (settings.services[0], settings.services[1])
        #expect(first.queues == ["inference", "health"] && first.rules.min == 3 && first.rules.max == 50)
        #expect(first.rules.queueLength == .init(target: 100, up: 500, down: 50) && first.rules.cpu == nil)
        #expect(first.rules.memory == 80 && first.rules.cooldownUp == 30 && first.rules.cooldownDown == 300)
        #expect(second.rules.max == 20 && second.rules.memory == nil && second.rules.oldestMessage == 2)
        #expect(second.rules.cooldownUp == 30 && second.rules.cooldownDown == 600)
    }

    @Test func aLockInConsulNeedsConsul() throws {
        #expect(try settings("{consul: {url: 'http://agent:8500'}, autoscale: {lock: consul}}").lock == .consul)
    }

    @Test(arguments: [
        ("{services: {w: {}}}", "needs the queues"),
        ("{services: {w: {queues: [q], min: 5, max: 3}}}", "must not be less than min"),
        ("{services: {w: {queues: [q], cpu: {up: 20}}}}", "down ≤ target ≤ up"),
        ("{services: {w: {queues: [q], memory: much}}}", "must be a number from 1.0 to 100.0, or none"),
        ("{services: {w: {queues: [q], maximum: 3}}}", "unknown key"),
        ("{docker: /var/run/docker.sock}", "not a URL"),
        ("{docker: 'ftp://x'}", "unix:///var/run/docker.sock"),
        ("{lock: consul, lock_ttl: 5s}", "at least 10s"),
        ("{lock: consul}", "consul requires consul.url"),
        ("{stack: s, services: {w: {queues: [q]}, s_w: {queues: [q]}}}", "is listed twice"),
    ])
    func whatIsWrongIsSaid(yaml: String, problem: String) {
        let error = #expect(throws: ConfigurationError.self) { try settings("autoscale: \(yaml)") }
        #expect("\(error.map { "\($0)" } ?? "")".contains(problem), "\(String(describing: error))")
    }
}
