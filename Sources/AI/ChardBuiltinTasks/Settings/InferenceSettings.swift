import CeleryWorker
import ChardAIClients
import ChardIO
import ChardInference

/// `inference:` in queues.yaml: the model servers, and how they are used.
package struct InferenceSettings: SettingsSection {
    package static let key = ConfigKey("inference", "Model servers for inference tasks.", isScalar: false)
    package static let known: [ConfigKey]? = ConfigKeys.Inference.all

    package var service = InferenceConfiguration()
    /// What embeds documents and searches when a task names no model; nil: tasks must name one.
    package var embeddingModel: String?
    /// The shortest time between two PROGRESS states of one task, so that tokens do not flood Redis. Default 100 ms.
    var progressInterval = Duration.milliseconds(100)
    /// The budget for the history of a conversation, unless a task states one.
    var historyTokens = 2_048

    package init(reading reader: SettingsReader) {
        let keys = ConfigKeys.Inference.self
        service.instances = Self.instances(reader)
        service.models = reader.values(keys.models)?.map(\.text).filter { !$0.isEmpty } ?? []
        embeddingModel = reader.text(keys.embeddingModel)?.text
        let silence = reader.duration(keys.timeout, in: .milliseconds(50) ... .seconds(600))
        service.limits.silence = silence ?? service.limits.silence
        let beginning = reader.duration(keys.loadTimeout, in: .milliseconds(50) ... .seconds(86_400))
        service.limits.beginning = beginning ?? service.limits.beginning
        let total = reader.duration(keys.totalTimeout, in: .milliseconds(100) ... .seconds(86_400))
        service.limits.total = total ?? service.limits.total
        service.maxPrompt = reader.size(keys.maxPrompt, in: 1...67_108_864) ?? service.maxPrompt
        service.maxTexts = reader.integer(keys.maxTexts, in: 1...100_000) ?? service.maxTexts
        historyTokens = reader.integer(keys.historyTokens, in: 0...10_000_000) ?? historyTokens
        let health = reader.duration(keys.healthInterval, in: .milliseconds(50) ... .seconds(3600))
        service.healthInterval = health ?? service.healthInterval
        let interval = reader.duration(keys.progressInterval, in: .milliseconds(10) ... .seconds(60))
        progressInterval = interval ?? progressInterval
        let prefix = reader.text(keys.keyPrefix)?.text ?? service.keyPrefix
        service.keyPrefix = reader.context.deployment.redisPrefix(prefix)
        service.breaker.read(reader.section(keys.breaker, known: ConfigKeys.InferenceBreaker.all))
        service.cache.read(reader.section(keys.cache, known: ConfigKeys.InferenceCache.all))
        service.batch.read(reader.section(keys.batch, known: ConfigKeys.InferenceBatch.all))
    }

    private static func instances(_ reader: SettingsReader) -> [ModelInstance] {
        let key = ConfigKeys.Inference.instances
        let block = reader.tlsBlock()
        let found = (reader.items(key, known: ConfigKeys.InferenceInstance.all) ?? []).compactMap { item -> ModelInstance? in
            switch item {
            case .value(let value):
                return address(value, reader, key).map { connected(ModelInstance(address: $0), value, key, reader, block) }
            case .section(let section): return instance(section, section.tlsBlock(over: block))
            }
        }
        for (number, instance) in found.enumerated()
        where found[..<number].contains(where: { $0.address == instance.address }) {
            reader.problem("lists \(instance.address) twice", key)
        }
        return found
    }

    private static func instance(_ reader: SettingsReader, _ block: TLSBlock) -> ModelInstance? {
        let keys = ConfigKeys.InferenceInstance.self
        guard let url = reader.text(keys.url) else {
            if !reader.has(keys.url) { reader.problem("is missing", keys.url) }
            return nil
        }
        let maxCalls = reader.optionalInteger(keys.maxCalls, in: 1...10_000)
        return address(url, reader, keys.url).map {
            var instance = ModelInstance(
                address: $0,
                api: reader.choice(keys.api, of: ModelInstance.API.self) ?? .ollama,
                key: reader.text(keys.key)?.text
            )
            if let maxCalls { instance.maxCalls = maxCalls.value }
            return connected(instance, url, keys.url, reader, block)
        }
    }

    private static func connected(
        _ instance: ModelInstance,
        _ url: SettingsReader.Value,
        _ key: ConfigKey,
        _ reader: SettingsReader,
        _ block: TLSBlock
    ) -> ModelInstance {
        var instance = instance
        let isTLS = instance.address.hasPrefix("https://")
        if !isTLS { reader.reject(block, for: url, key, fix: "use https://") }
        reader.noteConnection(isTLS ? block.settings : nil, url: instance.address)
        instance.client = HTTPClientSettings(tls: block.settings, proxy: reader.context.proxy)
        return instance
    }

    /// An address as it is shown and joined with paths; its text may reach logs, so it must hold no password.
    private static func address(_ value: SettingsReader.Value, _ reader: SettingsReader, _ key: ConfigKey) -> String? {
        var text = value.text
        while text.hasSuffix("/") { text.removeLast() }
        let host = text.split(separator: "://", maxSplits: 1).dropFirst().first
        guard text.hasPrefix("http://") || text.hasPrefix("https://"), let host, !host.isEmpty else {
            reader.problem("must be a URL such as http://localhost:11434", key, at: value)
            return nil
        }
        guard !host.contains("@"), !host.contains("?"), !host.contains(where: \.isWhitespace) else {
            reader.problem(
                "must be a URL without a user, password, query or spaces; put the key in api_key",
                key,
                at: value
            )
            return nil
        }
        return text
    }
}

extension BreakerSettings {
    fileprivate mutating func read(_ reader: SettingsReader) {
        let keys = ConfigKeys.InferenceBreaker.self
        window = reader.duration(keys.window, in: .milliseconds(100) ... .seconds(3600)) ?? window
        errorRate = reader.number(keys.errorRate, in: 0.01...1) ?? errorRate
        minimumCalls = reader.integer(keys.minimumCalls, in: 1...1_000_000) ?? minimumCalls
        openFor = reader.duration(keys.openFor, in: .milliseconds(50) ... .seconds(86_400)) ?? openFor
    }
}

extension CacheSettings {
    fileprivate mutating func read(_ reader: SettingsReader) {
        let keys = ConfigKeys.InferenceCache.self
        isOn = reader.flag(keys.enabled) ?? isOn
        localTTL = reader.duration(keys.localTTL, in: .milliseconds(1) ... .seconds(86_400)) ?? localTTL
        localBytes = reader.size(keys.localSize, in: 0...68_719_476_736) ?? localBytes
        redisTTL = reader.duration(keys.redisTTL, in: .milliseconds(1) ... .seconds(31_536_000)) ?? redisTTL
        maxEntry = reader.size(keys.maxEntry, in: 1...67_108_864) ?? maxEntry
    }
}

extension BatchSettings {
    fileprivate mutating func read(_ reader: SettingsReader) {
        let keys = ConfigKeys.InferenceBatch.self
        maxTexts = reader.integer(keys.maxTexts, in: 1...10_000) ?? maxTexts
        if let delay = reader.duration(keys.maxDelay, in: .zero ... .seconds(10)) {
            (maxDelay, idleDelay) = (delay, delay)
        }
    }
}
