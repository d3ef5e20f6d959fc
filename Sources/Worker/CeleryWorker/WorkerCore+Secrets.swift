import ChardIO
import ChardRedis
import Logging
import Synchronization

extension WorkerCore {
    /// Waits until queues.yaml has changed and the running tasks have ended, or until a server rejects this worker and
    /// the file with its password has changed.
    func needsRestart() async -> Bool {
        await celery.needsRestart("authentication failed") {
            await self.mayNeedNewSecret()
        } finishWork: {
            await self.finishRunningTasks()
        } resumeWork: {
            self.resume(after: .reload)
        }
    }

    /// Whether the worker is failing in a way that a changed password could fix.
    private func mayNeedNewSecret() async -> Bool {
        guard await health().isHealthy else { return true }
        if let error = await resultBackendError() { return ErrorKind(error).needsOperator }
        guard python != nil else { return false }
        return await isNewLoginRefused()
    }

    /// Stops consuming and waits for the running tasks. Unlike a shutdown, new settings are no reason to interrupt a
    /// task.
    private func finishRunningTasks() async {
        suspend(for: .reload)
        let count = runs.running.count
        if count > 0 { logger.notice("not consuming until the running tasks (\(count)) have finished") }
        while (try? await Task.sleep(for: .milliseconds(100))) != nil {
            if isSuspendedAndIdle || broker.url == nil { return }
        }
    }

    /// Logs in to the broker and to Redis again. Servers keep established connections open after a password change.
    /// Python children log in by themselves, so their tasks can fail while the worker's own connections still work.
    private func isNewLoginRefused() async -> Bool {
        let client = celery.broker.silentClient(name: "chard probe")
        defer { client.stop() }
        let redis = configuration.resultBackend.url.map { RedisClient(url: $0) }
        defer { redis?.close() }
        do {
            try await client.perform { _ in }
            _ = try await redis?.send(RedisCommand("PING"), timeout: .seconds(5))
            return false
        } catch {
            return ErrorKind(error).needsOperator
        }
    }
}
