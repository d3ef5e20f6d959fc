import CeleryWorker
import ChardIO
import Testing

@testable import ChardAutoscaler
@testable import ChardClient
@testable import ChardEngine
@testable import ChardServices
@testable import Cluster

struct PodSettingsTests {
    private static let pod = ["KUBERNETES_SERVICE_HOST": "fd00::1", "POD_NAME": "worker-1", "POD_NAMESPACE": "shop"]

    private func settings(_ yaml: String = "{}", _ environment: [String: String] = pod) throws -> WorkerConfiguration {
        WorkerConfiguration.register(sections: [AutoscaleSettings.self])
        return try WorkerConfiguration.parse(yaml, environment: environment)
    }

    @Test func aPodHasItsOwnDefaults() throws {
        let inside = try settings()
        #expect(inside.worker.hostname == "celery@worker-1.shop" && inside.worker.gracePeriod == .seconds(25))
        #expect(inside.kubernetes.url == "https://[fd00::1]:443" && inside.kubernetes.namespace == "shop")
        #expect(inside.kubernetes.tls?.authorityPath == "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt")
        let own = try settings("{worker: {hostname: a@%h, grace_period: 30}, kubernetes: {url: 'http://proxy:8001/'}}")
        #expect(own.worker.hostname == "a@%h" && own.worker.gracePeriod == .seconds(30))
        #expect(own.kubernetes.url == "http://proxy:8001" && own.kubernetes.tokenFile == nil)
        let outside = try settings("{}", [:])
        #expect(outside.worker.hostname == "celery@%h" && outside.worker.gracePeriod == .seconds(30))
        #expect(throws: (any Error).self) { try outside.kubernetes.client() }
    }

    @Test(arguments: ["CHARD", "CHARD_HEALTH", "CHARD_MONITOR"])
    func serviceLinksAreNotSettings(service: String) throws {
        let links = [
            "PORT": "tcp://10.0.0.7:80", "SERVICE_HOST": "10.0.0.7", "SERVICE_PORT": "80", "SERVICE_PORT_HTTP": "80",
            "PORT_80_TCP": "tcp://10.0.0.7:80", "PORT_80_TCP_ADDR": "10.0.0.7", "PORT_80_TCP_PORT": "80",
        ]
        var environment = Dictionary(uniqueKeysWithValues: links.map { ("\(service)_\($0)", $1) })
        let linked = try settings("health: {port: 81}", environment)
        #expect(linked.warnings.isEmpty && linked.health.port == 81)
        environment["CHARD_HEALTH_PORT"] = "8080"
        #expect(try settings("{}", environment).health.port == 8080)
    }

    @Test func leasesAreNamedAfterTheKeyPrefixes() throws {
        let plain = try settings("{beat: {lock: kubernetes}, autoscale: {lock: kubernetes}}")
        #expect(plain.beatLease == "chard-beat")
        #expect(plain.section(AutoscaleSettings.self).leaseName(plain) == "chard-autoscaler")
        #expect(
            try settings("{beat: {lock: kubernetes}, result_backend: {key_prefix: 'Shop:'}}").beatLease
                == "shop-chard-beat"
        )
        #expect(try settings("beat: {lock: kubernetes, lease: own}").beatLease == "own")
    }

    @Test(arguments: [
        "beat: {lease: a}", "beat: {lock: kubernetes, lease: A/b}", "kubernetes: {url: 'tcp://a'}",
        "kubernetes: {url: 'https://u:p@a'}", "kubernetes: {namespace: ../a}",
        "kubernetes: {url: 'http://a', tls: {verify: false}}",
        "autoscale: {platform: kubernetes, stack: a}",
        "autoscale: {platform: kubernetes, services: {a_b: {queues: [a]}}}",
    ])
    func settingsThatCannotWorkAreRejected(yaml: String) {
        #expect(throws: ConfigurationError.self) { try settings(yaml) }
    }

    @Test func aContainersLoadIsItsCPUPressure() {
        #expect(
            Machine.pressure(
                in: "some avg10=9.00 avg60=99.00 avg300=1 total=1\nfull avg10=1.00 avg60=80.50 avg300=1 total=1\n"
            ) == 80.5
        )
        #expect(Machine.pressure(in: "") == nil)
    }
}
