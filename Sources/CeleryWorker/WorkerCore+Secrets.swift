import ChardAMQP
import ChardIO
import Logging
import Synchronization

extension WorkerCore {
    /// Waits until queues.yaml has changed and the running tasks have ended, or until a server refuses this worker and the
    /// file with its password has changed.
    func needsRestart() async -> Bool {
        await celery.needsRestart("authentication failed") {
            let isHealthy = await self.health().isHealthy
            if !isHealthy { return true }
            guard let error = await self.resultBackendError() else { return false }
            return ErrorKind(error).isMending
        } finishWork: {
            // Unlike a shutdown, new settings are no reason to interrupt a task.
            self.suspend(for: .reload)
            while (try? await Task.sleep(for: .milliseconds(100))) != nil {
                if self.isSuspendedAndIdle || self.broker.url == nil { return }
            }
        } resumeWork: {
            self.resume(after: .reload)
        }
    }
}
