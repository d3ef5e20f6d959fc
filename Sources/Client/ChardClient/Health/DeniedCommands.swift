import ChardIO
import ChardRedis
import Logging
import Synchronization

/// The Redis permissions that this process has lacked, and when it last needed each.
///
/// They are only warnings, because some work is optional, such as a cache. A denial that stops tasks also fails the
/// check of that work.
package final class DeniedCommands: Sendable {
    private static let maxCount = 20

    private let logger: Logger
    private let latest = Mutex<[String: MonotonicTime]>([:])

    init(logger: Logger) { self.logger = logger }

    /// Logs each missing permission once.
    func record(_ error: RedisError) {
        let text = "\(error)"
        let isNew = latest.withLock { latest in
            guard latest.count < Self.maxCount || latest[text] != nil else { return false }
            return latest.updateValue(.now, forKey: text) == nil
        }
        if isNew { logger.error("\(text); grant it with ACL SETUSER, see docs/security/permissions.md") }
    }

    /// For ``ProcessHealth/warnings``. The age shows whether a change of the user's rules has helped.
    package var warnings: [String: String] {
        let denials = latest.withLock { $0.sorted { $0.key < $1.key } }
        let now = MonotonicTime.now
        let texts = denials.map { text, time in "\(text), last \(now.nanoseconds(since: time) / 1_000_000_000) s ago" }
        return texts.isEmpty ? [:] : ["redis_permissions": texts.joined(separator: "; ")]
    }
}
