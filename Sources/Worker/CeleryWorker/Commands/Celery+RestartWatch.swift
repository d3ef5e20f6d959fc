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
                guard let changes else { return true }
                return await changes.waitUntilValid()
            }
            group.addTask {
                guard let changes else { return false }
                return await changes.waitForRestart(finishWork: finishWork, resumeWork: resumeWork)
            }
            defer { group.cancelAll() }
            for await isNeeded in group where isNeeded { return true }
            return false
        }
    }
}

extension SettingsChanges {
    private static let validityPollInterval = Duration.seconds(2)

    /// Waits until queues.yaml is valid, because a restart with an invalid one would end the program. Returns false if
    /// the task is cancelled.
    fileprivate func waitUntilValid() async -> Bool {
        while !isValid {
            guard (try? await Task.sleep(for: Self.validityPollInterval)) != nil else { return false }
        }
        return true
    }

    /// Waits for a change that is still valid when the work has finished. Returns false if the task is cancelled.
    fileprivate func waitForRestart(finishWork: () async -> Void, resumeWork: () -> Void) async -> Bool {
        while await next() {
            await finishWork()
            if Task.isCancelled { return false }
            if isValid { return true }
            resumeWork()
        }
        return false
    }
}
