import Foundation
import Synchronization

/// The time zone of the timestamps in text logs.
package enum LogTimeZone {
    private static let chosen = Mutex<TimeZone?>(nil)

    static var secondsFromUTC: Int { (chosen.withLock { $0 } ?? .current).secondsFromGMT() }

    /// Uses the zone with this IANA name. An unknown name selects the process's own zone.
    package static func use(_ name: String) { chosen.withLock { $0 = TimeZone(identifier: name) } }
}
