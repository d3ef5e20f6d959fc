import ChardAIClients
import Logging
import Synchronization

extension InferenceService {
    /// Ollama applies these when it loads a model. Other servers take them only at startup.
    private static let loadOptions = ["num_ctx", "num_batch", "num_gpu", "main_gpu", "num_thread"]

    /// Warns once for each instance and option. Such a request is valid, because other instances may be Ollama.
    ///
    /// - Returns: The options that it has warned about now.
    @discardableResult
    func warnAboutIgnoredOptions(of request: ModelRequest, at address: String) -> [String] {
        let names = Self.loadOptions.filter { request.options[$0] != nil }
        guard !names.isEmpty, api(at: address) == .openai else { return [] }
        let new = warnedOptions.withLock { warned in names.filter { warned.insert("\(address) \($0)").inserted } }
        for name in new {
            logger.warning(
                "\(address) ignores the option \(name), which only Ollama supports; set it when you start the server"
            )
        }
        return new
    }
}
