import ArgumentParser
import CeleryWorker
import Foundation

/// An ISO 8601 time on the command line.
struct TimeArgument: ExpressibleByArgument {
    /// The time, read as UTC unless it has an offset.
    let time: Timestamp
    private let hasZone: Bool

    init?(argument: String) {
        guard let time = Timestamp(iso: argument) else { return nil }
        self.time = time
        let timeOfDay = argument.drop { !"Tt ".contains($0) }
        hasZone = timeOfDay.contains { "Zz+-".contains($0) }
    }

    /// Returns the time as if it had been given in this zone. A time with its own offset is unchanged.
    func time(in zone: TimeZone) -> Timestamp {
        guard !hasZone else { return time }
        func shifted(byOffsetAt moment: Timestamp) -> Timestamp {
            let offset = zone.secondsFromGMT(for: Date(timeIntervalSince1970: moment.secondsSince1970))
            return time.advanced(by: .seconds(-offset))
        }
        // The first result may be on the wrong side of a change to or from daylight saving time.
        return shifted(byOffsetAt: shifted(byOffsetAt: time))
    }
}
