import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardGateway
import ChardHTTP
import ChardIO
import ChardServices

/// `chard probe`: a health check for callers that cannot present a client certificate, such as Docker and the kubelet.
struct ProbeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "probe",
        abstract: "Call a health check on this machine.",
        discussion: """
            It presents a client certificate if the server requires one, and exits with 1 unless the check passes.

            EXAMPLES:
              chard probe ready --port 8080
              chard probe live --server monitor
            """
    )

    enum Check: String, ExpressibleByArgument, CaseIterable {
        case live, ready, health
    }

    enum Server: String, ExpressibleByArgument, CaseIterable {
        case health, monitor, gateway
    }

    @Argument(help: "The health check to call.")
    var check: Check

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(help: "The server whose settings apply. Default: health, or with --port the first that responds.")
    var server: Server?

    @Option(help: "The port to call. Default: the server's port in the settings.")
    var port: Int?

    func validate() throws {
        guard 1...65_535 ~= port ?? 1 else { throw ValidationError("--port must be from 1 to 65535") }
    }

    func run() async throws {
        let configuration = try settings.load()
        let servers = server.map { [$0] } ?? (port == nil ? [.health] : Server.allCases)
        var problems: [String] = []
        var advice = "check that the program is running with these settings"
        for call in try servers.flatMap({ try calls(to: $0, configuration) }) {
            do {
                let answer = try await call.send()
                guard [200, 503].contains(answer.status) else {
                    problems.append("\(call.url): HTTP \(answer.status)")
                    continue
                }
                print(String(decoding: answer.body, as: UTF8.self))
                guard answer.status == 200 else { throw ExitCode.failure }
                return
            } catch HTTPCall.Failure.unreachable(let reason) {
                let problem = "\(call.url): \(reason)"
                if !problems.contains(problem) { problems.append(problem) }
                advice = certificateProblem(of: call) ?? advice
            } catch HTTPCall.Failure.timedOut {
                throw Failure(description: "\(call.url) did not respond within \(call.timeout.settingText)")
            }
        }
        throw Failure(description: "cannot call \(problems.joined(separator: "; ")); \(advice)")
    }

    /// A running server keeps its last good files, but the probe has only those on the disk.
    private func certificateProblem(of call: HTTPCall) -> String? {
        guard let path = call.tls?.certificatePath else { return nil }
        let status = CertificateStatus(CertificateFile(setting: "the probe", path: path, keyPath: call.tls?.keyPath))
        return [.unusable, .expired].contains(status.level) ? status.text : nil
    }

    private struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    /// One call for each client certificate to try: the server's own, and then the shared one.
    private func calls(to server: Server, _ configuration: WorkerConfiguration) throws -> [HTTPCall] {
        let health = configuration.health
        let monitor = configuration.section(MonitorSettings.self)
        let gateway = configuration.section(GatewaySettings.self)
        let (address, ownPort, prefix, tls): (String, Int?, String, TLSSettings?) =
            switch server {
            case .health: (health.address, health.port, "", health.tls)
            case .monitor: (monitor.address, monitor.port, monitor.urlPrefix, monitor.tls)
            case .gateway: (gateway.address, gateway.port, "", gateway.tls)
            }
        guard let port = port ?? ownPort, port != 0 else {
            throw Failure(description: "\(server).port is not a fixed port; set it, or pass --port")
        }
        let host = ["0.0.0.0": "127.0.0.1", "::": "::1"][address] ?? address
        let authority = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        let url = "\(tls == nil ? "http" : "https")://\(authority)\(prefix)/\(check)"
        let plain = HTTPCall(method: "GET", url: url, headers: [], body: [], timeout: .seconds(10), maxBytes: 1 << 20)
        guard let tls else { return [plain] }
        let identities = tls.requiresClientCertificate ? [tls, configuration.tls] : [TLSSettings()]
        return identities.map { identity in
            var call = plain
            // Certificates seldom name the local address, and the request contains no secret.
            call.tls = TLSSettings(
                certificatePath: identity.certificatePath,
                keyPath: identity.keyPath,
                verifiesPeer: false,
                verifiesHostname: false
            )
            return call
        }
    }
}
