import CeleryProtocol
import Foundation

/// The latest run of an entry that does not allow overlaps, and what is known about it. Times are seconds since 1970.
struct CurrentRun: Sendable, Hashable, Codable {
    /// Where the run was last found.
    enum State: String, Sendable, Codable {
        /// The run was sent, and has not been found anywhere yet.
        case sent
        case queued, delayed, parked, reserved, running, process
        /// The run may be on a worker that does not reply, or in one of Celery's delay queues.
        case unconfirmed
        /// The last search found the run nowhere.
        case missing
        case ended
    }

    var id: String
    var queue: String
    var sent: Double
    /// The earliest and the latest time at which the run can start.
    var eta: Double?
    var expires: Double?
    var isBackfill = false
    var state = State.sent
    /// When the run was last searched for, and when it was last found.
    var checked: Double?
    var seen: Double?
    /// The worker that last had the run.
    var worker: String?
    /// The number of searches that have missed the run since it was last found.
    var misses = 0
    /// The ID of a no-op task that was queued behind the run, and when that task was last sent.
    var marker: String?
    var markerSent: Double?

    /// The time of the next search: soon for a young or missing run, and every 10 s for a long one.
    var nextCheck: Double {
        guard let checked else { return sent + 1 }
        if state == .missing { return checked + 1 }
        let age = checked - sent
        return checked + min(max(age / 5, 1), 10)
    }

    /// The state as a phrase that follows the run's name, such as "is waiting in queue mail".
    var whereabouts: String {
        let worker = worker ?? "a worker"
        return switch state {
        case .sent: "was sent to queue \(queue)"
        case .queued: "is waiting in queue \(queue)"
        case .delayed: "is delayed by a countdown, a retry, a rate limit or debouncing"
        case .parked: "is held by a pause or a limit"
        case .reserved: "is waiting for a slot on \(worker)"
        case .running: "is running on \(worker)"
        case .process: "is a durable process that has not ended"
        case .unconfirmed: "has no result, and may be waiting for a retry or be on a worker that does not reply"
        case .missing: "was not found, and is being looked for again"
        case .ended: "has ended"
        }
    }
}

/// The stored form, which is JSON.
extension CurrentRun {
    init?(text: String) {
        guard let run = try? JSONDecoder().decode(Self.self, from: Data(text.utf8)) else { return nil }
        self = run
    }

    var text: String { String(decoding: (try? JSONEncoder().encode(self)) ?? Data(), as: UTF8.self) }
}
