import CeleryWorker

extension ConfigKeys {
    enum Inference {
        static let instances = ConfigKey(
            "instances",
            "The model servers: URLs such as http://host:11434 (Ollama), or maps with `url`, `api` and `api_key`."
        )
        static let models = ConfigKey("models", "The models that tasks can use. Default: all models on the instances.")
        static let embeddingModel = ConfigKey(
            "embedding_model",
            "The embedding model for documents and searches, if a task does not specify one. Default: none."
        )
        static let timeout = ConfigKey(
            "timeout",
            "Maximum pause in the middle of a response, 50ms to 10m. Default: 5s."
        )
        static let loadTimeout = ConfigKey(
            "load_timeout",
            "Maximum time until a response starts, including loading the model, 50ms to 1d. Default: 5m."
        )
        static let totalTimeout = ConfigKey("total_timeout", "Timeout for a whole call, 100ms to 1d. Default: 10m.")
        static let maxPrompt = ConfigKey(
            "max_prompt",
            "Maximum size of a prompt or input text, 1 byte to 64MiB. Default: 256KiB."
        )
        static let maxTexts = ConfigKey(
            "max_texts",
            "Maximum number of texts that one task can embed, 1 to 100000. Default: 2048."
        )
        static let historyTokens = ConfigKey(
            "history_tokens",
            "Token budget for the earlier messages of a conversation, 0 to 10000000. Default: 2048."
        )
        static let healthInterval = ConfigKey(
            "health_interval",
            "Time between health checks of an instance that is up, 50ms to 1h. Default: 5s."
        )
        static let progressInterval = ConfigKey(
            "progress_interval",
            "Minimum time between a task's PROGRESS updates, 10ms to 1m. Default: 100ms."
        )
        static let keyPrefix = ConfigKey("key_prefix", "Follows state.key_prefix in Redis keys. Default: `chard:inference:`.")
        static let breaker = ConfigKey(
            "breaker",
            "The circuit breaker, which temporarily stops calls to a failing instance.",
            isScalar: false
        )
        static let cache = ConfigKey("cache", "The response cache.", isScalar: false)
        static let batch = ConfigKey("batch", "Batching of embedding requests.", isScalar: false)
        static let all = [
            instances, models, embeddingModel, timeout, loadTimeout, totalTimeout, maxPrompt, maxTexts, healthInterval,
            historyTokens, progressInterval, keyPrefix,
            TLS.block, breaker, cache, batch,
        ]
    }

    enum InferenceInstance {
        static let url = ConfigKey(
            "url",
            "The instance's URL. With `api: openai`, include the API version: http://host:8000/v1."
        )
        static let api = ConfigKey("api", "The instance's API: ollama or openai. Default: ollama.")
        static let key = ConfigKey("api_key", "The API key, sent as `Authorization: Bearer …`.")
        static let maxCalls = ConfigKey(
            "max_calls",
            "Maximum number of calls in flight from all workers, 1 to 10000 or none. Each model counts separately. "
                + "Default: 2 for ollama, none for openai."
        )
        static let all = [url, api, key, maxCalls, TLS.block]
    }

    enum InferenceBreaker {
        static let window = ConfigKey("window", "The period over which calls are counted, 100ms to 1h. Default: 1m.")
        static let errorRate = ConfigKey(
            "error_rate",
            "The fraction of failed calls that opens the circuit breaker, 0.01 to 1. Default: 0.5."
        )
        static let minimumCalls = ConfigKey(
            "min_calls",
            "Minimum number of calls before the circuit breaker can open, 1 to 1000000. Default: 10."
        )
        static let openFor = ConfigKey(
            "open_for",
            "How long the circuit breaker stays open before calls are tried again, 50ms to 1d. Default: 30s."
        )
        static let all = [window, errorRate, minimumCalls, openFor]
    }

    enum InferenceCache {
        static let enabled = ConfigKey("enabled", "Whether responses are cached. Default: true.")
        static let localTTL = ConfigKey(
            "local_ttl",
            "How long a response is cached in the worker's memory, 1ms to 1d. Default: 5m."
        )
        static let localSize = ConfigKey("local_size", "Size of the in-memory cache, 0 to 64GiB. Default: 64MiB.")
        static let redisTTL = ConfigKey(
            "redis_ttl",
            "How long a response is cached in Redis, 1ms to 365d. Default: 1h."
        )
        static let maxEntry = ConfigKey(
            "max_entry",
            "Maximum size of a cached response, 1 byte to 64MiB. Default: 1MiB."
        )
        static let all = [enabled, localTTL, localSize, redisTTL, maxEntry]
    }

    enum InferenceBatch {
        static let maxTexts = ConfigKey("max_texts", "Maximum number of texts in one batch, 1 to 10000. Default: 64.")
        static let maxDelay = ConfigKey(
            "max_delay",
            "Maximum time to wait for a batch to fill, 0 to 10s. Default: 5ms during another call, otherwise 0.25ms."
        )
        static let all = [maxTexts, maxDelay]
    }
}
