import ChardIO
import ChardRedis
import Logging
import Synchronization

extension WorkerCore {
    /// Waits until queues.yaml has changed and the running tasks have ended, or until a server refuses this worker and the
    /// file with its password has changed.
    func needsRestart() async -> Bool {
        await celery.needsRestart("authentication failed") {
            let isHealthy = await self.health().isHealthy
            if !isHealthy { return true }
            if let error = await self.resultBackendError() { return ErrorKind(error).needsOperator }
            return self.python == nil ? false : await self.isNewLoginRefused()
        } finishWork: {
            // Unlike a shutdown, new settings are no reason to interrupt a task.
            self.suspend(for: .reload)
            if case let count = self.runs.running.count, count > 0 {
                self.logger.notice("not consuming until the running tasks (\(count)) have finished")
            }
            while (try? await Task.sleep(for: .milliseconds(100))) != nil {
                if self.isSuspendedAndIdle || self.broker.url == nil { return }
            }
        } resumeWork: {
            self.resume(after: .reload)
        }
    }

    /// Servers keep established connections open after a password change. Python children log in by themselves, so their
    /// tasks can fail while the worker's own connections still work.
    private func isNewLoginRefused() async -> Bool {
        let calls = celery.broker.silentClient(name: "chard probe")
        defer { calls.stop() }
        let redis = configuration.resultBackend.url.map { RedisClient(url: $0) }
        defer { redis?.close() }
        do {
            try await calls.perform { _ in }
            _ = try await redis?.send(RedisCommand("PING"), timeout: .seconds(5))
            return false
        } catch {
            return ErrorKind(error).needsOperator
        }
    }
}
