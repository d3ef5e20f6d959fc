import ChardServices

extension Celery {
    /// Waits until the program should restart: queues.yaml has changed, or it is failing and a secret's file has
    /// changed.
    ///
    /// - Parameters:
    ///   - failure: Describes for the log what is failing.
    ///   - isFailing: Whether the program is failing in a way that a new secret could fix.
    ///   - finishWork: Runs before a restart for new settings.
    ///   - resumeWork: Runs if the settings have become invalid during `finishWork`, so that there is no restart.
    /// - Returns: False if the task was cancelled, or if there is no file to watch.
    package func needsRestart(
        _ failure: String,
        while isFailing: @escaping @Sendable () async -> Bool,
        finishWork: @escaping @Sendable () async -> Void = {},
        resumeWork: @escaping @Sendable () -> Void = {}
    ) async -> Bool {
        let changes = SettingsChanges(configuration, logger: logger)
        return await withTaskGroup(of: Bool.self) { [logger] group in
            group.addTask {
                guard await SecretFiles.haveChanged(failure, logger: logger, while: isFailing) else { return false }
                // A restart with an invalid queues.yaml would end the program, so it waits until the file is valid.
                while changes?.isValid == false {
                    guard (try? await Task.sleep(for: .seconds(2))) != nil else { return false }
                }
                return true
            }
            group.addTask {
                while let changes, await changes.next() {
                    await finishWork()
                    if Task.isCancelled { break }
                    if changes.isValid { return true }
                    resumeWork()
                }
                return false
            }
            defer { group.cancelAll() }
            for await isNeeded in group where isNeeded { return true }
            return false
        }
    }
}
