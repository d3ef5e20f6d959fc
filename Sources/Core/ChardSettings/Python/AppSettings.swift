import CeleryProtocol
import ChardCrypto
import ChardRedis
import Foundation
import OrderedCollections
import Synchronization
import Yams

/// The settings of a Python app, as the layer below queues.yaml.
package struct AppSettings: Sendable {
    /// How errors name this layer.
    private static let source = "the Celery app"

    /// Celery's own variables, which the app reads.
    package static let urlVariables = ["CELERY_BROKER_URL", "CELERY_RESULT_BACKEND"]

    /// The manifest of the app on this process's command line. `WorkerConfiguration.load` takes it as the base layer.
    package static let loaded = Mutex<PythonManifest?>(nil)

    package let manifest: PythonManifest
    package let tasks: [PythonTask]
    /// The app's queues and routes, without those of queues.yaml.
    package let catalogue: QueueCatalogue
    /// Whether Chard and the app store results in the same Redis, in the same format.
    package private(set) var sharesBackend = false
    /// Whether queues are served in kombu's order on Redis: by the tasks' priorities, then by `queue_order_strategy`. A
    /// `priority` in queues.yaml selects Chard's order instead.
    package private(set) var keepsKombuOrder = false
    /// What `check` has found that does not keep the worker from starting.
    private(set) var notes: [String] = []
    private let broker: BrokerSettings
    package let backend: ResultBackendSettings
    private let deployment: DeploymentEnvironment
    private let encryption: EncryptionSettings
    private let signing: SigningSettings?
    package let fileText: String?

    init(_ manifest: PythonManifest, fileText: String?) throws(ConfigurationError) {
        self.manifest = manifest
        self.fileText = fileText
        let (own, tasks) = try Self.read(manifest)
        self.tasks = tasks
        catalogue = own.catalogue
        signing = own.signing
        encryption = own.encryption
        broker = own.broker
        backend = own.resultBackend
        deployment = own.environment
    }

    /// The app's settings alone, so that their mistakes are not blamed on the file.
    @discardableResult
    package static func read(
        _ manifest: PythonManifest
    ) throws(ConfigurationError) -> (WorkerConfiguration, [PythonTask]) {
        let context = SettingsContext(file: source, environment: [:], overrides: [:])
        let node = node(.map(manifest.settings))
        let own = WorkerConfiguration(
            reading: SettingsReader(node, path: "", line: nil, known: ConfigKeys.Root.allowed, context: context),
            file: nil
        )
        let tasks = PythonTask.all(in: manifest, context: context)
        try context.throwProblems()
        return (own, tasks)
    }

    package static func tasks(in manifest: PythonManifest) throws(ConfigurationError) -> [PythonTask] {
        try read(manifest).1
    }

    /// The environment without Celery's own variables, which the app has read already. They may name what only Python
    /// can use, such as `django-db`.
    static func environment(_ environment: [String: String]) -> [String: String] {
        environment.filter { !urlVariables.contains(where: $0.key.hasPrefix) }
    }

    /// The file's settings on top of the app's.
    mutating func layered(below file: Node?) -> Node {
        let queueSections = (file?["queues"]?.mapping?.map(\.value) ?? []) + [file?["defaults"]].compactMap(\.self)
        keepsKombuOrder = broker.isRedis && queueSections.allSatisfy { $0[ConfigKeys.Queue.priority.name] == nil }
        var base = manifest.settings
        var file = file
        for section in manifest.givenURLs where base[section]?["url"] != nil && file?[section]?.mapping != nil {
            file?[section]?.mapping?["url"] = nil
            file?[section]?.mapping?["urls"] = nil
        }
        func remove(_ key: String, from section: String) {
            guard var map = base[section]?.mapValue else { return }
            map[key] = nil
            base[section] = .map(map)
        }
        // These would clash with the file's setting, or outrank it.
        if file?["broker"]?["urls"] != nil || file?["broker"]?["url"] != nil {
            for key in ["url", "urls"] { remove(key, from: "broker") }
        }
        if file?["defaults"]?["prefetch"] != nil { remove("prefetch_multiplier", from: "worker") }
        // The worker consumes the file's queues and partitions too.
        var added = file?["queues"]?.mapping?.keys.compactMap(\.string) ?? []
        if let partitions = file?["partitions"], !partitions.isNull {
            let exchange = partitions["exchange"]?.string ?? PartitionSettings().exchange
            remove(exchange, from: "queues")
            added.append(exchange)
        }
        if var worker = base["worker"]?.mapValue, let queues = worker["queues"]?.arrayValue {
            worker["queues"] = .array(queues + added.map(CeleryValue.string))
            base["worker"] = .map(worker)
        }
        return Self.merged(Self.node(.map(base)), file)
    }

    /// Checks the final settings against the app's, which its children go on using.
    mutating func check(_ final: WorkerConfiguration, _ context: SettingsContext) {
        let ours = final.broker.urls.map(Self.place)
        let theirs = broker.urls.map(Self.place)
        if final.environment.name != deployment.name {
            context.problem(
                "is \(final.environment.name ?? "not set"), but the app was loaded with \(deployment.name ?? "none"); "
                    + "set \(DeploymentEnvironment.variable), which applies to both",
                key: ConfigKeys.Root.environment.name,
                line: nil
            )
        } else if broker.isRedis, final.broker.isRedis, !final.broker.redis.hasSameLayout(as: broker.redis) {
            context.problem(
                "differs from the app's broker_transport_options, so the app's tasks would not arrive; remove it, "
                    + "and set the options in the app",
                key: "broker.redis",
                line: nil
            )
        } else if Set(ours).isDisjoint(with: theirs) {
            context.problem(
                "points to a different broker (\(ours[0])) than the app (\(theirs[0])), so the app's tasks "
                    + "would not arrive; remove it, or set CELERY_BROKER_URL for both",
                key: "broker.url",
                line: nil
            )
        }
        if final.encryption.ring !== encryption.ring || final.encryption.keys !== encryption.keys {
            context.problem(
                "differs from the app's, whose tasks send messages and store results by themselves; remove it and any "
                    + "CHARD_ENCRYPTION_ variables, and call chard_worker.encryption.setup(app, key_file, write=...) "
                    + "in the app",
                key: ConfigKeys.Encryption.section.name,
                line: nil
            )
        }
        if let wanted = final.signing, !(signing?.fulfils(wanted) ?? (wanted.key == nil)) {
            context.problem(
                "the app would not sign its own messages this way; call app.setup_security() or "
                    + "chard_worker.signing.setup(app), or use the CHARD_SIGNING_ variables, which apply to both",
                key: ConfigKeys.Signing.section.name,
                line: nil
            )
        }
        let backend = final.resultBackend
        let appBackend = self.backend
        let isSamePlace =
            backend.url?.endpoint == appBackend.url?.endpoint && backend.url?.database == appBackend.url?.database
            && backend.keyPrefix == appBackend.keyPrefix
        sharesBackend = manifest.sharesBackend && isSamePlace
        if manifest.stepsFollowBackend, backend.url != nil, !isSamePlace {
            notes.append(
                "steps and checkpoints are stored as result_backend in Chard's settings says; for `celery worker` to "
                    + #"find them, repeat its url and key_prefix in the app: app.conf.chard_result_backend = {"url": "#
                    + #""redis://…"}"#
            )
        }
        guard backend.url == nil else { return }
        for task in tasks where task.options.leased || !FlowRules(task.options, nil).isEmpty {
            context.problem(
                "concurrency, unique, debounce, throttle, fair and leased need Redis; set result_backend.url in "
                    + "queues.yaml (the app keeps its own backend)",
                key: "tasks.\(task.name)",
                line: nil,
                source: Self.source
            )
        }
    }

    private static func place(_ url: BrokerURL) -> String { "\(url.host):\(url.port)/\(url.virtualHost)" }

    private static func merged(_ base: Node, _ top: Node?) -> Node {
        guard let top, !top.isNull || base.mapping == nil else { return base }
        guard let lower = base.mapping, let upper = top.mapping else { return top }
        let kept = lower.filter { top[$0.key.string ?? ""] == nil }.map { ($0.key, $0.value) }
        let overlaid = upper.map { key, value in (key, base[key.string ?? ""].map { merged($0, value) } ?? value) }
        return .mapping(Node.Mapping(kept + overlaid, upper.tag, upper.style, upper.mark))
    }

    static func node(_ value: CeleryValue) -> Node {
        switch value {
        case .map(let map): .mapping(Node.Mapping(map.map { (node(.string($0)), node($1)) }))
        case .array(let items): .sequence(Node.Sequence(items.map(node)))
        case .string(let text): .scalar(Node.Scalar(text, Tag(.str), text == "none" ? .plain : .doubleQuoted))
        default: .scalar(Node.Scalar(String(decoding: JSONWriter.bytes(value), as: UTF8.self), .implicit, .plain))
        }
    }
}
