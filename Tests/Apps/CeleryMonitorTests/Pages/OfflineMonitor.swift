import CeleryProtocol
import CeleryWorker
import ChardAMQP
import ChardHistory
import ChardTestServers
import Foundation
import Logging
import Testing

@testable import CeleryMonitor

/// A monitor without servers or background loops. Its pages show the events that a test gives it.
final class OfflineMonitor {
    /// Parsing them takes longer than most tests.
    private static let sharedTemplates = Task { try await Templates(WebAssets(OfflineMonitor.settings)) }

    private static var settings: MonitorSettings {
        let assets = URL(fileURLWithPath: #filePath).deletingLastPathComponent().appending(path: "../../../../monitor")
        var settings = MonitorSettings()
        settings.history.path = ":memory:"
        settings.assets = assets.standardized.path
        return settings
    }

    let monitor: Monitor
    private let templates: Templates
    /// Stands in for the broker. Every connection is refused at once.
    private let brokerPort: ClosedPort

    init() async throws {
        brokerPort = try ClosedPort()
        var configuration = WorkerConfiguration()
        configuration.broker.urls = [try BrokerURL("amqp://127.0.0.1:\(brokerPort.number)")]
        configuration.resultBackend.url = nil
        let settings = Self.settings
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let celery = Celery(configuration: configuration, logger: logger)
        monitor = try MonitorServer(celery: celery, settings: settings, shards: nil, logger: logger) { _ in }.monitor
        templates = try await Self.sharedTemplates.value
    }

    func hear(_ events: [CeleryMap]) async throws {
        let now = Date().timeIntervalSince1970
        monitor.fleet.hear(events, now: now)
        monitor.fleet.count(try await monitor.history.add(events, now: now).counts)
    }

    /// The contents of the page's `<main>`.
    ///
    /// - Parameter query: As in a link, with or without its question mark.
    func show<P: Page>(
        _ type: P.Type,
        _ parameters: [String: String] = [:],
        query: String = "",
        as role: Role = .operator_
    ) async throws -> HTML {
        let request = PageRequest(
            path: P.path,
            parameters: parameters,
            query: FormFields.decode(String(query.trimmingPrefix("?"))),
            identity: Identity(name: "ann", role: role, method: .basic),
            isReadOnly: role < .operator_
        )
        let model = try await P(request).model(monitor)
        return HTML(try templates.main(P.template, model, Templates.Surroundings(prefix: "", csrf: "", here: P.path)))
    }
}
