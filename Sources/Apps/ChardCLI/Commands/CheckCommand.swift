import ArgumentParser
import CeleryWorker
import ChardAdmin
import ChardOutbox

/// `chard check`: finds problems in the settings and on the configured servers, and says how to fix them.
struct CheckCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check",
        abstract: "Check the settings and every configured server.",
        discussion: """
            It suggests a fix for each problem, and exits with 1 if there is one.

            EXAMPLES:
              chard -A shop check
              chard -A shop check --security
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Flag(help: "Instead, list what is unencrypted, unauthenticated or over-privileged, with the fixes.")
    var security = false

    func run() async throws {
        let configuration = try settings.load()
        if security {
            let findings = await CheckSecurity.findings(configuration)
            CheckSecurity.show(findings, asJSON: output.json)
            return try exit(problems: findings.count { $0.level == .problem })
        }
        let celery = Celery(configuration: configuration.quiet)
        defer { celery.close() }
        try celery.checkKeysOfPythonTasks()
        if configuration.python != nil { try StoreCheck(celery).checkSettings() }
        var findings = Self.settings(configuration)
        findings += CheckCertificates.findings(configuration)
        findings += await EnvironmentSetup.findings(configuration)
        findings += await CheckBroker.findings(configuration)
        findings = SettingsCheck.adding(await CheckFlow.held(configuration), to: findings)
        findings += await CheckResultBackend.findings(configuration)
        findings += await CheckBrokerStore.findings(celery)
        findings += await CheckStores.findings(configuration)
        findings += await CheckProcesses.findings(configuration)
        findings += await OutboxCheck.findings(configuration)
        findings += await EnvironmentSetup.gatewayFindings(configuration)
        findings += await CheckGateway.findings(configuration)
        findings += await CheckConsul.findings(configuration)
        findings += await CheckKubernetes.findings(configuration)
        let count = findings.count { $0.level == .problem }
        var table = TextTable("state", "what", "finding")
        for finding in findings {
            let isLoud = finding.level == .problem && !output.json
            let state = isLoud ? "PROBLEM" : finding.level.rawValue
            let text = output.json ? finding.text : finding.text.withAppInHints
            table.add(state, output.reworded(finding.subject), output.reworded(text))
        }
        output.show(table)
        try exit(problems: count)
    }

    private func exit(problems count: Int) throws {
        guard count > 0 else { return }
        if !output.json { print("\n\(count) problem\(count == 1 ? "" : "s")") }
        throw ExitCode.failure
    }

    private static func settings(_ configuration: WorkerConfiguration) -> [SettingsCheck.Finding] {
        let names = configuration.catalogue.queues.map(\.name).joined(separator: ", ")
        let partitions = configuration.catalogue.partitions.map { ", \($0.count) partitions \($0.exchange)" } ?? ""
        let file = configuration.file ?? "no file, using Celery's defaults"
        return [.init(.ok, "settings", "\(file): queues \(names)\(partitions)")]
            + configuration.warnings.map { .init(.note, "settings", $0) }
    }
}
