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

    private static let timeout = Duration.seconds(10)
    private static let maxResponseBytes = 1 << 20
    /// The HTTP statuses with which a health check responds.
    private static let passedStatus = 200
    private static let failedStatus = 503

    /// The endpoint to call.
    enum Check: String, ExpressibleByArgument, CaseIterable {
        case live, ready, health
    }

    /// The program to call. `health` is the health server of a worker or another long-running command.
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
        if let port, !(1...65_535).contains(port) { throw ValidationError("--port must be from 1 to 65535") }
    }

    func run() async throws {
        let configuration = try settings.load()
        let candidateCalls = try candidateServers.flatMap { try calls(to: $0, in: configuration) }

        var problems: [String] = []
        var advice = "check that the program is running with these settings"
        for call in candidateCalls {
            do {
                let response = try await call.send()
                // Any other status comes from something that is not a health check.
                guard response.status == Self.passedStatus || response.status == Self.failedStatus else {
                    problems.append("\(call.url): HTTP \(response.status)")
                    continue
                }
                print(String(decoding: response.body, as: UTF8.self))
                guard response.status == Self.passedStatus else { throw ExitCode.failure }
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

    /// The servers to try, in order. A port alone does not reveal whose settings apply.
    private var candidateServers: [Server] {
        if let server { return [server] }
        return port == nil ? [.health] : Server.allCases
    }

    /// Describes what is wrong with the call's client certificate, if anything. A running server keeps its last good
    /// files, but the probe has only those on the disk.
    private func certificateProblem(of call: HTTPCall) -> String? {
        guard let path = call.tls?.certificatePath else { return nil }
        let status = CertificateStatus(CertificateFile(setting: "the probe", path: path, keyPath: call.tls?.keyPath))
        return [.unusable, .expired].contains(status.level) ? status.text : nil
    }

    private struct Failure: Error, CustomStringConvertible {
        var description: String
    }

    /// Where one of the servers listens, according to the settings.
    private struct Listener {
        let address: String
        let port: Int?
        let urlPrefix: String
        let tls: TLSSettings?
    }

    private static func listener(of server: Server, in configuration: WorkerConfiguration) -> Listener {
        switch server {
        case .health:
            let health = configuration.health
            return Listener(address: health.address, port: health.port, urlPrefix: "", tls: health.tls)
        case .monitor:
            let monitor = configuration.section(MonitorSettings.self)
            return Listener(
                address: monitor.address,
                port: monitor.port,
                urlPrefix: monitor.urlPrefix,
                tls: monitor.tls
            )
        case .gateway:
            let gateway = configuration.section(GatewaySettings.self)
            return Listener(address: gateway.address, port: gateway.port, urlPrefix: "", tls: gateway.tls)
        }
    }

    /// Returns the check's URL. A server that listens on all addresses is called on the loopback address.
    private func url(of listener: Listener, port: Int) -> String {
        let host = ["0.0.0.0": "127.0.0.1", "::": "::1"][listener.address] ?? listener.address
        let authority = host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
        let scheme = listener.tls == nil ? "http" : "https"
        return "\(scheme)://\(authority)\(listener.urlPrefix)/\(check)"
    }

    /// Returns one call for each client certificate to try: the server's own, and then the shared one.
    private func calls(to server: Server, in configuration: WorkerConfiguration) throws -> [HTTPCall] {
        let listener = Self.listener(of: server, in: configuration)
        guard let port = port ?? listener.port, port != 0 else {
            throw Failure(description: "\(server).port is not a fixed port; set it, or pass --port")
        }

        let plain = HTTPCall(
            method: "GET",
            url: url(of: listener, port: port),
            headers: [],
            body: [],
            timeout: Self.timeout,
            maxBytes: Self.maxResponseBytes
        )
        guard let tls = listener.tls else { return [plain] }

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
