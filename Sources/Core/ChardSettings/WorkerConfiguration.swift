import ChardIO
import Foundation
import Synchronization
import Yams

/// All settings of a worker or a client, from queues.yaml, the environment and the command line, checked.
///
/// Layers: built-in defaults ← file ← environment (``ConfigKeys``) ← command line (``ConfigurationOverrides``).
public struct WorkerConfiguration: Sendable {
    package typealias Check = @Sendable (String) throws(ConfigurationError) -> Void

    /// The file that was read; nil when there was none.
    public var file: String?
    /// The `environment` setting. The names in the other settings already include it.
    public internal(set) var environment = DeploymentEnvironment()
    /// Nil for settings that were built in code.
    @Indirect var rereading: Rereading?
    /// The top-level `tls` block and `proxy`. The settings of each connection already include them.
    @Indirect package private(set) var sharedTLS = TLSBlock()
    package private(set) var proxy: HTTPProxy?
    package var tls: TLSSettings { sharedTLS.settings }
    /// Every outgoing connection in the settings.
    package private(set) var connections: [ConnectionSecurity] = []
    public var broker = BrokerSettings()
    public var resultBackend = ResultBackendSettings()
    public var management: ManagementSettings {
        get { services.management }
        set { services.management = newValue }
    }
    public var worker = WorkerSettings()
    public var catalogue = QueueCatalogue.celeryDefault
    public var beat: BeatSettings {
        get { services.beat }
        set { services.beat = newValue }
    }
    public var consul: ConsulSettings {
        get { services.consul }
        set { services.consul = newValue }
    }
    public var health: HealthSettings {
        get { services.health }
        set { services.health = newValue }
    }
    public var telemetry: TelemetrySettings {
        get { services.telemetry }
        set { services.telemetry = newValue }
    }
    /// Nil if messages are neither signed nor verified.
    @Indirect package var signing: SigningSettings?
    package var control = ControlSettings()
    /// Encryption at rest; off by default.
    public var encryption = EncryptionSettings()
    @Indirect package var kubernetes = KubernetesSettings()
    /// Whether a long-running program restarts when the file changes.
    package var reloads = false
    /// Nil unless the settings were loaded with ``load(overrides:environment:directory:)``.
    @Indirect package var source: SettingsSource?
    /// Checks another text for the file, with the same environment and command line.
    package var check: Check?
    /// What ``SettingsSection``s read, by their keys.
    var sections: [String: any SettingsSection] = [:]
    /// The queues this worker consumes, after `-Q` and `-X`.
    public var consumedQueues: [QueueSettings] = QueueCatalogue.celeryDefault.queues
    /// Whether this worker takes its share of ``QueueCatalogue/partitions``, after `-Q` and `-X`.
    public var consumesPartitions = false
    /// The Python app that `-A` names.
    @Indirect package var python: AppSettings?
    /// Whether a Python app is all that the worker is to run: there is no queues.yaml.
    package var isOnlyPythonApp: Bool { python != nil && file == nil }
    /// What is odd but not wrong, one line each, to be logged at start.
    public var warnings: [String] = []

    /// A public property cannot have a package wrapper, so these share a private one.
    private struct Services {
        var management = ManagementSettings()
        var beat = BeatSettings()
        var consul = ConsulSettings()
        var health = HealthSettings()
        var telemetry = TelemetrySettings()
    }
    @Indirect private var services = Services()

    /// Celery's defaults: `amqp://guest:guest@localhost:5672//`, queue `celery`, no results.
    public init() {}

    /// The settings of a machine that Chard is installed on.
    private static let installed = "/etc/chard/queues.yaml"

    /// Reads the settings of this process.
    ///
    /// The file is `overrides.file`, else `CHARD_CONFIG`, else `queues.yaml` in `directory` if there is one, else the
    /// machine's, else none.
    /// `environment` nil: this process's. Throws `ConfigurationError` with every problem at once.
    public static func load(
        overrides: ConfigurationOverrides = ConfigurationOverrides(),
        environment: [String: String]? = nil,
        directory: String = "."
    ) throws(ConfigurationError) -> WorkerConfiguration {
        let environment = environment ?? ProcessInfo.processInfo.environment
        let named = overrides.file ?? environment[ConfigKeys.fileVariable].flatMap { $0.isEmpty ? nil : $0 }
        let app = AppSettings.loaded.withLock { $0 }
        func read(_ source: SettingsSource) throws(ConfigurationError) -> WorkerConfiguration {
            var settings = try parse(
                source.text,
                file: source.path,
                app: app,
                overrides: overrides,
                environment: environment
            )
            settings.source = source
            settings.check = { (text) throws(ConfigurationError) in
                _ = try parse(text, file: source.path, app: app, overrides: overrides, environment: environment)
            }
            return settings
        }
        if let source = SettingsSource.inherited, source.requested == named { return try read(source) }
        let folder = app?.workingDirectory ?? directory
        let own = folder == "." ? "queues.yaml" : "\(folder)/queues.yaml"
        let files = FileManager.default
        // The machine's file describes the packaged worker, not the user's app.
        let mayTakeInstalled = directory == "." && app == nil
        let takesInstalled =
            mayTakeInstalled && !files.fileExists(atPath: own) && files.isReadableFile(atPath: installed)
        let path = named ?? (takesInstalled ? installed : own)
        guard named != nil || FileManager.default.fileExists(atPath: path) else {
            var settings = try read(SettingsSource(requested: nil, path: "queues.yaml", text: nil))
            let other = String(path.dropLast("yaml".count)) + "yml"
            if FileManager.default.fileExists(atPath: other) {
                settings.warnings.append("\(other) is ignored: rename it to queues.yaml, or pass it with --config")
            }
            if mayTakeInstalled, files.fileExists(atPath: installed) {
                settings.warnings.append("\(installed) is ignored: only root and the group chard can read it")
            }
            return settings
        }
        let text: String
        let option = overrides.file != nil ? "--config" : named != nil ? ConfigKeys.fileVariable : path
        do {
            text = try SettingsFile.contents(of: path)
        } catch {
            throw ConfigurationError(problems: [
                ConfigurationProblem(source: option, key: "", message: "cannot read \(path): \(error)")
            ])
        }
        guard !text.isEmpty else {
            throw ConfigurationError(problems: [
                ConfigurationProblem(source: option, key: "", message: "\(path) is empty; add your settings to it")
            ])
        }
        return try read(SettingsSource(requested: named, path: path, text: text))
    }

    /// Reads settings from the text of a queues.yaml; nil stands for no file.
    public static func parse(
        _ yaml: String?,
        file: String = "queues.yaml",
        overrides: ConfigurationOverrides = ConfigurationOverrides(),
        environment: [String: String] = [:]
    ) throws(ConfigurationError) -> WorkerConfiguration {
        try parse(yaml, file: file, app: nil, overrides: overrides, environment: environment)
    }

    private static func parse(
        _ yaml: String?,
        file: String,
        app: PythonManifest?,
        overrides: ConfigurationOverrides,
        environment: [String: String],
        moving move: (from: String?, overrides: [String: (text: String, option: String)])? = nil
    ) throws(ConfigurationError) -> WorkerConfiguration {
        var python: AppSettings?
        if let app { python = try AppSettings(app, fileText: yaml) }
        let environment = app == nil ? environment : AppSettings.environment(environment)
        let values = overrides.values.merging(move?.overrides ?? [:]) { $1 }
        let context = SettingsContext(file: file, environment: environment, overrides: values)
        var node = yaml.flatMap { YAMLDocument.compose($0, context: context) }
        node = python?.layered(below: node) ?? node
        var configuration = WorkerConfiguration(
            reading: SettingsReader(node, path: "", line: nil, known: ConfigKeys.Root.allowed, context: context),
            file: yaml == nil ? nil : file,
            replacing: move?.from
        )
        if move == nil { python?.check(configuration, context) }
        try context.throwProblems()
        let own = move == nil ? configuration.environment.name : move?.from
        configuration.rereading = { (values) throws(ConfigurationError) in
            try parse(yaml, file: file, app: app, overrides: overrides, environment: environment, moving: (own, values))
        }
        configuration.python = python
        configuration.warnings += (app?.notes ?? []) + (python?.notes ?? [])
        return configuration
    }

    package init(reading root: SettingsReader, file: String?, replacing replaced: String? = nil) {
        let keys = ConfigKeys.Root.self
        self.file = file
        environment = DeploymentEnvironment(reading: root, replacing: replaced)
        root.context.deployment = environment
        sharedTLS = TLSBlock(shared: root)
        root.context.sharedTLS = sharedTLS
        proxy = HTTPProxy.read(root.section(keys.proxy, known: ConfigKeys.Proxy.all))
        root.context.proxy = proxy
        broker = BrokerSettings(reading: root.section(keys.broker, known: ConfigKeys.Broker.all))
        resultBackend = ResultBackendSettings(
            reading: root.section(keys.resultBackend, known: ConfigKeys.ResultBackend.all)
        )
        management = ManagementSettings(reading: root.section(keys.management, known: ConfigKeys.Management.all))
        let workerReader = root.section(keys.worker, known: ConfigKeys.Worker.all)
        worker = WorkerSettings(reading: workerReader)
        catalogue = QueueCatalogue(reading: root, worker: worker)
        consumesPartitions = Self.consumesPartitions(catalogue, worker)
        consumedQueues = Self.consumedQueues(catalogue, worker, workerReader)
        consul = ConsulSettings(reading: root.section(keys.consul, known: ConfigKeys.Consul.all))
        root.context.hasConsul = consul.url != nil
        applyEnvironment(root)
        health = HealthSettings(reading: root.section(keys.health, known: ConfigKeys.Health.all), consul: consul)
        telemetry = TelemetrySettings(reading: root.section(keys.telemetry, known: ConfigKeys.Telemetry.all))
        kubernetes = KubernetesSettings(
            reading: root.section(ConfigKeys.Kubernetes.section, known: ConfigKeys.Kubernetes.all)
        )
        reloads = root.flag(keys.reload) ?? (root.context.pod != nil)
        encryption = EncryptionSettings(
            reading: root.section(ConfigKeys.Encryption.section, known: ConfigKeys.Encryption.all)
        )
        beat = BeatSettings(reading: root.section(keys.beat, known: ConfigKeys.Beat.all), consul: consul)
        signing = SigningSettings(reading: root.section(ConfigKeys.Signing.section, known: ConfigKeys.Signing.all))
        control = ControlSettings(reading: root.section(ConfigKeys.Control.section, known: ConfigKeys.Control.all))
        for section in SettingsSections.all {
            sections[section.key.name] = section.init(reading: root.section(section.key, known: section.known))
        }
        connections = root.context.connections
        if broker.isRedis {
            reportRabbitMQSettings(root)
            management = ManagementSettings()
            connections.removeAll { $0.setting == keys.management.name }
        } else {
            warnOfPolicies(root.context)
        }
        root.context.warnOfUnknownVariables()
        warnings = root.context.warnings
    }

    /// Celery's `Queues.select` and `deselect` (`celery/app/amqp.py`): unknown names are made, or refused.
    private static func consumedQueues(
        _ catalogue: QueueCatalogue,
        _ worker: WorkerSettings,
        _ reader: SettingsReader
    ) -> [QueueSettings] {
        let keys = ConfigKeys.Worker.self
        let exchange = catalogue.partitions?.exchange
        let known = catalogue.queues.map(\.name) + [exchange].compactMap { $0 }
        var selected: [QueueSettings] = []
        for value in reader.values(keys.queues) ?? []
        where value.text != exchange && !selected.contains(where: { $0.name == value.text }) {
            if let objection = QueueNames.objection(to: value.text) {
                reader.problem(objection, keys.queues, at: value)
            } else if catalogue[value.text] == nil, !worker.createMissingQueues {
                let hint = Suggestion.text(for: value.text, among: known)
                reader.problem(
                    "unknown queue \(value.quoted), and create_missing_queues is false; \(hint)",
                    keys.queues,
                    at: value
                )
            } else {
                if catalogue[value.text] == nil, let near = Suggestion.nearest(to: value.text, among: known) {
                    reader.context.warning(
                        "queue \"\(value.text)\" is not configured and will be created; did you mean \"\(near)\"?"
                    )
                }
                selected.append(catalogue.queue(named: value.text))
            }
        }
        let chosen = worker.queues == nil ? catalogue.queues : selected
        for name in worker.excludeQueues where name != exchange && !chosen.contains(where: { $0.name == name }) {
            reader.context.warning("excluded queue \"\(name)\" is not one of the consumed queues")
        }
        let rest = chosen.filter { !worker.excludeQueues.contains($0.name) }
        if rest.isEmpty, !consumesPartitions(catalogue, worker), !chosen.isEmpty || worker.queues?.isEmpty == true {
            let key = chosen.isEmpty ? keys.queues : keys.excludeQueues
            reader.problem("no queue is left to consume", key)
        }
        return rest
    }

    /// By default and when `-Q` names the exchange, unless `-X` does.
    private static func consumesPartitions(_ catalogue: QueueCatalogue, _ worker: WorkerSettings) -> Bool {
        guard let exchange = catalogue.partitions?.exchange else { return false }
        return worker.queues?.contains(exchange) ?? true && !worker.excludeQueues.contains(exchange)
    }

    private func warnOfPolicies(_ context: SettingsContext) {
        for queue in catalogue.queues where queue.replication == .mirrored {
            context.warning(
                "queue \(queue.name): mirroring was removed after RabbitMQ 3.13; later versions need quorum"
            )
            break
        }
        let needing = catalogue.queues.filter {
            $0.replication == .mirrored || $0.messageTTL != nil || $0.maxLength != nil
        }
        if management.url == nil, !needing.isEmpty {
            let names = needing.map(\.name).joined(separator: ", ")
            context.warning("management.url is not set, so you must set policies manually for: \(names)")
        }
    }
}
