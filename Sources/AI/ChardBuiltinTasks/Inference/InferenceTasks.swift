import CeleryWorker
import ChardCrypto
import ChardInference
import ChardRedis
import ChardState
import ChardTenantStore

/// What the inference tasks of a worker share: the service and how progress is told.
struct InferenceTasks: Sendable {
    let service: InferenceService
    let progressInterval: Duration
    /// The default budget for the history of a conversation.
    let historyTokens: Int
    /// What embeds the documents of `data.processing.*` tasks that name no model.
    let embeddingModel: String?

    /// - Parameter metrics: Where the service's counts go, as `metrics:inference:…`; nil: nowhere.
    init(_ celery: Celery, metrics: Metrics?) {
        let settings = celery.configuration.section(InferenceSettings.self)
        var configuration = settings.service
        // Former keys are not read, because a cached response does not say which app has stored it.
        configuration.keyPrefix =
            celery.configuration.stateNamespace().prefix + celery.configuration.stateName(configuration.keyPrefix)
        configuration.cacheCipher = celery.configuration.encryption.keys
        configuration.isDiscovered = celery.configuration.consul.discover.inference != nil
        service = InferenceService(
            configuration,
            redis: celery.configuration.resultBackend.url,
            logger: celery.logger,
            onDenial: celery.onDenial,
            onProblem: { [troubles = celery.troubles] effect, error in
                // A wrong key should stop a rollout, but an outage affects the old workers too.
                let isDenial = if case InferenceError.denied = error { true } else { false }
                troubles.note(effect, error, isBypassed: true, isWarning: !isDenial)
            },
            onCount: Self.counting(in: metrics)
        )
        progressInterval = settings.progressInterval
        historyTokens = settings.historyTokens
        embeddingModel = settings.embeddingModel
    }

    /// One check for each instance: whether it tells its models.
    var healthChecks: [HealthCheck] {
        service.configuration.instances.map { instance in
            HealthCheck("inference:\(instance.address)") {
                let models = try await service.models(of: instance)
                return ["models": .array(models.map(CeleryValue.string))]
            }
        }
    }

    private static func counting(in metrics: Metrics?) -> @Sendable (InferenceCount, Int) -> Void {
        let counters = InferenceCount.allCases.map { count in
            (count, try? metrics?.counter(MetricName(service: "inference", metric: count.rawValue)))
        }
        let counterOf = Dictionary(uniqueKeysWithValues: counters)
        return { count, amount in counterOf[count]??.increment(by: amount) }
    }

    func register(in celery: Celery) {
        celery.register(
            GenerateTask.self,
            calling: { task, message in await task.service(self, message) },
            run: { task, context in try await task.complete(self, context) }
        )
        celery.register(
            ChatTask.self,
            calling: { task, message in await task.service(self, message) },
            run: { task, context in try await task.run(self, context) }
        )
        // It starts without a turn, because only tasks that wait together can share a batch.
        celery.register(EmbedTask.self) { task, context in try await task.run(self, context) }
    }
}

extension InferenceError: PythonException {
    /// What the request's sender can mend is Python's ValueError.
    package var exceptionRecord: ExceptionRecord {
        switch self {
        case .unknownModel, .invalid, .promptTooLarge, .refused: .valueError(description)
        case .unavailable, .denied:
            ExceptionRecord(module: "chard", type: "InferenceUnavailable", message: [.string(description)])
        case .noInstances:
            ExceptionRecord(module: "chard", type: "InferenceNotConfigured", message: [.string(description)])
        }
    }
}

extension KeyRing: CacheCipher {
    package func decrypt(answer: [UInt8]) -> [UInt8]? { try? Ciphertext.decrypt(answer[...]) }
}
