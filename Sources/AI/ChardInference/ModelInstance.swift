import ChardAIClients
import ChardIO

/// One model server, as the settings name it.
package struct ModelInstance: Sendable, Hashable {
    package enum API: String, Sendable, CaseIterable {
        case ollama
        case openai

        /// Ollama answers one request at a time, and a second one in its queue keeps it busy. The others batch.
        var defaultMaxCalls: Int? { self == .ollama ? 2 : nil }
    }

    /// Without a slash at the end and without credentials; for `openai` with its version: `http://host:8000/v1`.
    package var address: String
    package var api: API
    /// Sent as `Authorization: Bearer …`.
    package var key: String?
    package var client = HTTPClientSettings()
    /// How many calls it may have in flight, from all workers. Nil for no bound.
    package var maxCalls: Int?

    package init(address: String, api: API = .ollama, key: String? = nil) {
        self.address = address
        self.api = api
        self.key = key
        maxCalls = api.defaultMaxCalls
    }

    /// The client for it.
    package func server(_ limits: ModelServerLimits) -> any ModelServer {
        switch api {
        case .ollama: OllamaServer(address: address, key: key, limits: limits, client: client)
        case .openai: OpenAIServer(address: address, key: key, limits: limits, client: client)
        }
    }
}
