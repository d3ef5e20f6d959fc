import Logging
import Synchronization

/// The level of all loggers that were made with it, which can change while they are used.
package final class LogLevelSwitch: Sendable {
    private let index: Atomic<Int>
    private static let levels = Logger.Level.allCases

    package init(_ level: Logger.Level) { index = Atomic(Self.index(level)) }

    var level: Logger.Level { Self.levels[index.load(ordering: .relaxed)] }

    package func set(_ level: Logger.Level) { index.store(Self.index(level), ordering: .relaxed) }

    private static func index(_ level: Logger.Level) -> Int { levels.firstIndex(of: level) ?? 0 }
}
