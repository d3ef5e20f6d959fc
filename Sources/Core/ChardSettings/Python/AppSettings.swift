import CeleryProtocol
import ChardCrypto
import ChardRedis
import Foundation
import OrderedCollections
import Synchronization
import Yams

/// The settings of a Python app, as the layer below queues.yaml.
package struct AppSettings: Sendable {
    /// The name of this layer in error messages.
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
    /// The findings of `check` that do not prevent the worker from starting.
    private(set) var notes: [String] = []
    private let broker: BrokerSettings
    package let backend: ResultBackendSettings
    private let deployment: DeploymentEnvironment
    private let encryption: EncryptionSettings
    private let signing: SigningSettings?
    /// The text of queues.yaml, or nil if there is no such file.
    package let fileText: String?

    init(_ manifest: PythonManifest, fileText: String?) throws(ConfigurationError) {
        self.manifest = manifest
        self.fileText = fileText
        let (app, tasks) = try Self.read(manifest)
        self.tasks = tasks
        catalogue = app.catalogue
        signing = app.signing
        encryption = app.encryption
        broker = app.broker
        backend = app.resultBackend
        deployment = app.environment
    }

    /// Reads the app's settings without the file's, so that mistakes in them are not attributed to the file.
    @discardableResult
    package static func read(
        _ manifest: PythonManifest
    ) throws(ConfigurationError) -> (configuration: WorkerConfiguration, tasks: [PythonTask]) {
        let context = SettingsContext(file: source, environment: [:], overrides: [:])
        let node = node(.map(manifest.settings))
        let configuration = WorkerConfiguration(
            reading: SettingsReader(node, path: "", line: nil, known: ConfigKeys.Root.allowed, context: context),
            file: nil
        )
        let tasks = PythonTask.all(in: manifest, context: context)
        try context.throwProblems()
        return (configuration, tasks)
    }

    package static func tasks(in manifest: PythonManifest) throws(ConfigurationError) -> [PythonTask] {
        try read(manifest).tasks
    }

    /// The environment without Celery's own variables, which the app has already read.
    ///
    /// Those variables may name a backend that only Python can use, such as `django-db`.
    static func environment(_ environment: [String: String]) -> [String: String] {
        environment.filter { name, _ in !urlVariables.contains(where: name.hasPrefix) }
    }

    /// Merges the file's settings on top of the app's, and sets `keepsKombuOrder` accordingly.
    mutating func layered(below file: Node?) -> Node {
        keepsKombuOrder = broker.isRedis && !Self.setsQueuePriority(file)
        return Self.merge(file: file, over: manifest)
    }

    // MARK: Checks

    /// Checks that the final settings agree with the app's, which the app's child processes continue to use.
    ///
    /// It also sets `sharesBackend` and `notes`, which depend on the final settings.
    mutating func check(_ final: WorkerConfiguration, _ context: SettingsContext) {
        checkBroker(final, context: context)
        checkEncryptionAndSigning(final, context: context)
        recordResultBackend(final.resultBackend)
        if final.resultBackend.url == nil, !final.brokerCanBeStore { rejectTasksThatNeedRedis(context: context) }
    }

    private func checkBroker(_ final: WorkerConfiguration, context: SettingsContext) {
        let ours = final.broker.urls.map(Self.address)
        let theirs = broker.urls.map(Self.address)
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
    }

    private func checkEncryptionAndSigning(_ final: WorkerConfiguration, context: SettingsContext) {
        if final.encryption.ring !== encryption.ring || final.encryption.keys !== encryption.keys {
            context.problem(
                "differs from the app's, whose tasks send messages and store results by themselves; remove it and any "
                    + "CHARD_ENCRYPTION_ variables, and call chard_worker.encryption.setup(app, key_file, write=...) "
                    + "in the app",
                key: ConfigKeys.Encryption.section.name,
                line: nil
            )
        }

        guard let required = final.signing else { return }
        // An app that does not sign is acceptable only if the worker merely verifies.
        let isFulfilled = signing?.fulfils(required) ?? (required.key == nil)
        if !isFulfilled {
            context.problem(
                "the app would not sign its own messages this way; call app.setup_security() or "
                    + "chard_worker.signing.setup(app), or use the CHARD_SIGNING_ variables, which apply to both",
                key: ConfigKeys.Signing.section.name,
                line: nil
            )
        }
    }

    /// Records whether Chard shares the app's result backend, and adds a note if the app's steps would be elsewhere.
    private mutating func recordResultBackend(_ final: ResultBackendSettings) {
        let isSameBackend =
            final.url?.endpoint == backend.url?.endpoint && final.url?.database == backend.url?.database
            && final.keyPrefix == backend.keyPrefix
        sharesBackend = manifest.sharesBackend && isSameBackend
        if manifest.stepsFollowBackend, final.url != nil, !isSameBackend {
            notes.append(
                "steps and checkpoints are stored as result_backend in Chard's settings says; for `celery worker` to "
                    + #"find them, repeat its url and key_prefix in the app: app.conf.chard_result_backend = {"url": "#
                    + #""redis://…"}"#
            )
        }
    }

    private func rejectTasksThatNeedRedis(context: SettingsContext) {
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

    private static func address(_ url: BrokerURL) -> String { "\(url.host):\(url.port)/\(url.virtualHost)" }
}
