import ChardIO
import Logging
import Synchronization

/// The files that `…_FILE` variables named when this process read its settings.
///
/// To rotate a password, write the new one to its file. A process whose login is then refused restarts.
package enum SecretFiles {
    private static let pollInterval = Duration.seconds(5)
    /// The digest of each file's content when it was read, by path.
    private static let hashes = Mutex<[String: [UInt8]]>([:])

    /// Records the content that was read from a file.
    static func read(_ path: String, _ text: String) {
        hashes.withLock { $0[path] = Digest.sha256(Array(text.utf8)) }
    }

    /// Watches the file that `variable_FILE` names, for a value that another process reads, such as a Python app.
    package static func watch(_ variable: String, in environment: [String: String]) {
        guard let path = environment[variable + ConfigKeys.fileSuffix], let text = try? SettingsFile.contents(of: path)
        else { return }
        read(path, text)
    }

    /// Runs `body` without recording the files that it reads.
    ///
    /// Use it for settings that are only checked, while the process still uses the secrets that it read before.
    package static func withoutRecording<Value>(_ body: () -> Value) -> Value {
        let recorded = hashes.withLock { $0 }
        defer { hashes.withLock { $0 = recorded } }
        return body()
    }

    package static var paths: [String] { hashes.withLock { $0.keys.sorted() } }

    static var areUsed: Bool { hashes.withLock { !$0.isEmpty } }

    /// Waits until a file has changed while a broker refuses a login or the process is failing, and logs that.
    ///
    /// - Parameter failure: What is failing, for the log.
    /// - Returns: False if there are no such files, or if the task is cancelled.
    package static func haveChanged(
        _ failure: String,
        logger: Logger,
        while isFailing: @Sendable () async -> Bool
    ) async -> Bool {
        while areUsed, (try? await Task.sleep(for: pollInterval)) != nil {
            guard let path = changed else { continue }
            if !RefusedLogins.areRecent, await !isFailing() { continue }
            logger.warning("\(failure), and \(path) has changed: restarting with the new value")
            return true
        }
        return false
    }

    /// The first file whose content has changed. An unreadable or empty file is assumed to be still being written.
    package static var changed: String? {
        let recorded = hashes.withLock { $0 }
        return recorded.keys.sorted().first { path in
            guard let text = try? SettingsFile.contents(of: path), !text.isEmpty else { return false }
            return Digest.sha256(Array(text.utf8)) != recorded[path]
        }
    }
}
