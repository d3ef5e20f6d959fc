import CeleryProtocol
import CeleryWorker
import ChardHistory

/// Infers from the arrival times of periodic tasks which beats are running. Celery's beat leaves no other trace.
struct BeatEvidence: Sendable {
    /// How long after its time a task may take to reach a worker, in seconds.
    private static let grace = 60.0

    /// For each entry that a beat other than Chard's sends on schedule, when it last did so.
    private(set) var foreign: [String: Double] = [:]
    /// The entries of `foreign` that Chard's beat has sent as well.
    private(set) var twice: [String] = []
    /// For each entry, when its task last arrived, whoever sent it.
    private(set) var seen: [String: Double] = [:]

    /// - Parameter arrivals: The arrivals by task name, the newest first.
    init(_ entries: [BeatEntry], arrivals: [String: [History.Arrival]], now: Double) {
        for entry in entries {
            let all = arrivals[entry.task] ?? []
            seen[entry.name] = all.first?.time

            let foreignTimes = all.filter { !Self.isFromChardBeat($0.id) }.map(\.time)
            guard Self.isOnSchedule(foreignTimes, entry, now: now), let last = foreignTimes.first else { continue }

            // If Chard's beat began only after the other's last run, it has replaced that beat.
            let chardTimes = all.filter { Self.isFromChardBeat($0.id) }.map(\.time)
            let previous = foreignTimes[1]
            let overlaps = chardTimes.contains { $0 > previous && $0 < last + (last - previous) / 10 }
            if overlaps { twice.append(entry.name) }
            if overlaps || (chardTimes.first ?? 0) < last { foreign[entry.name] = last }
        }
    }

    /// Chard's beat derives its IDs, which makes them UUIDs of version 5.
    private static func isFromChardBeat(_ id: String) -> Bool { id.utf8.dropFirst(14).first == UInt8(ascii: "5") }

    /// Whether the times, the newest first, follow the entry's schedule up to now. The app may send the same task
    /// itself, but hardly at these intervals.
    private static func isOnSchedule(_ times: [Double], _ entry: BeatEntry, now: Double) -> Bool {
        guard times.count >= 2, let due = next(entry, after: times[0]), now < due + min(grace, 3 * (due - times[0]))
        else { return false }

        // A short interval can match by chance, so it must repeat.
        let needed = times[0] - times[1] >= 50 ? 1 : 3
        let matching = zip(times, times.dropFirst()).prefix { later, earlier in
            guard let due = next(entry, after: earlier) else { return false }
            let tolerance = min(30, max(0.3, (due - earlier) / 10))
            return abs(later - due) <= tolerance
        }
        return matching.count >= needed
    }

    private static func next(_ entry: BeatEntry, after time: Double) -> Double? {
        guard (0..<1e11).contains(time) else { return nil }
        let moment = Timestamp(microsecondsSince1970: Int64(time * 1e6))
        return entry.next(after: moment, anchor: moment)?.secondsSince1970
    }
}
