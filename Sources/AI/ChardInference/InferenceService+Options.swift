import ChardAIClients
import Logging
import Synchronization

extension InferenceService {
    /// The options that Ollama applies when it loads a model. Other servers take them only at startup.
    private static let loadOptions = ["num_ctx", "num_batch", "num_gpu", "main_gpu", "num_thread"]

    /// Warns about the request's options that the instance ignores, once for each instance and option.
    ///
    /// Such a request is still valid, because other instances may be Ollama.
    ///
    /// - Returns: The options that this call has warned about.
    @discardableResult
    func warnAboutIgnoredOptions(of request: ModelRequest, at address: String) -> [String] {
        let names = Self.loadOptions.filter { request.options[$0] != nil }
        guard !names.isEmpty, api(at: address) == .openai else { return [] }

        let newNames = warnedOptions.withLock { warned in
            names.filter { name in warned.insert("\(address) \(name)").inserted }
        }
        for name in newNames {
            logger.warning(
                "\(address) ignores the option \(name), which only Ollama supports; set it when you start the server"
            )
        }
        return newNames
    }
}
