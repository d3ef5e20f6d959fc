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
    /// The time of the latest denial, by the description of its error.
    private let latest = Mutex<[String: MonotonicTime]>([:])

    init(logger: Logger) { self.logger = logger }

    /// Records a denied command. Each missing permission is logged only once.
    func record(_ error: RedisError) {
        let text = "\(error)"
        let isNew = latest.withLock { latest in
            guard latest.count < Self.maxCount || latest[text] != nil else { return false }
            return latest.updateValue(.now, forKey: text) == nil
        }
        if isNew { logger.error("\(text); grant it with ACL SETUSER, see docs/security/permissions.md") }
    }

    /// The entry for ``ProcessHealth/warnings``. The age of each denial shows whether a change of the ACL has helped.
    package var warnings: [String: String] {
        let denials = latest.withLock { $0.sorted { $0.key < $1.key } }
        let now = MonotonicTime.now
        guard !denials.isEmpty else { return [:] }
        let texts = denials.map { text, time in
            let seconds = now.nanoseconds(since: time) / 1_000_000_000
            return "\(text), last \(seconds) s ago"
        }
        return ["redis_permissions": texts.joined(separator: "; ")]
    }
}
