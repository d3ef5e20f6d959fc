import ChardAMQP
import ChardIO
import Logging
import Synchronization

extension WorkerCore {
    /// Whether a server refuses this worker and the file with its password has changed; see `SecretFiles`.
    func hasNewSecret() async -> Bool {
        await SecretFiles.haveChanged("authentication failed", logger: logger) {
            let isHealthy = await self.health().isHealthy
            if !isHealthy { return true }
            guard let error = await self.resultBackendError() else { return false }
            return ErrorKind(error).isMending
        }
    }
}
