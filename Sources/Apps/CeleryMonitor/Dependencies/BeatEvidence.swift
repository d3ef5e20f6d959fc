import CeleryProtocol
import CeleryWorker
import ChardHistory

/// What the tasks that arrive say about beats. Celery's beat leaves no other trace. Pure.
struct BeatEvidence: Sendable {
    /// How long after its time a task may take to reach a worker, in seconds.
    private static let grace = 60.0

    /// By entry: when a beat other than Chard's last sent it, for those that arrive on schedule.
    private(set) var foreign: [String: Double] = [:]
    /// Those of them that Chard's beat has sent as well.
    private(set) var twice: [String] = []
    /// By entry: when its task last arrived, whoever sent it.
    private(set) var seen: [String: Double] = [:]

    /// - Parameter arrivals: By task name, the newest first.
    init(_ entries: [BeatEntry], arrivals: [String: [History.Arrival]], now: Double) {
        for entry in entries {
            let all = arrivals[entry.task] ?? []
            seen[entry.name] = all.first?.time
            let times = all.filter { !Self.isChards($0.id) }.map(\.time)
            guard Self.isOnSchedule(times, entry, now: now), let last = times.first else { continue }
            let own = all.filter { Self.isChards($0.id) }.map(\.time)
            // If Chard's beat began only after the other's last run, it has replaced it.
            let overlaps = own.contains { $0 > times[1] && $0 < last + (last - times[1]) / 10 }
            if overlaps { twice.append(entry.name) }
            if overlaps || own.first ?? 0 < last { foreign[entry.name] = last }
        }
    }

    /// Chard's beat derives its IDs, which makes them UUIDs of version 5.
    private static func isChards(_ id: String) -> Bool { id.utf8.dropFirst(14).first == UInt8(ascii: "5") }

    /// The app may send the same task itself, but hardly at these intervals.
    private static func isOnSchedule(_ times: [Double], _ entry: BeatEntry, now: Double) -> Bool {
        guard times.count >= 2, let due = next(entry, after: times[0]), now < due + min(grace, 3 * (due - times[0]))
        else { return false }
        let needed = times[0] - times[1] >= 50 ? 1 : 3
        let matching = zip(times, times.dropFirst()).prefix { later, earlier in
            guard let due = next(entry, after: earlier) else { return false }
            return abs(later - due) <= min(30, max(0.3, (due - earlier) / 10))
        }
        return matching.count >= needed
    }

    private static func next(_ entry: BeatEntry, after time: Double) -> Double? {
        guard (0..<1e11).contains(time) else { return nil }
        let moment = Timestamp(microsecondsSince1970: Int64(time * 1e6))
        return entry.next(after: moment, anchor: moment)?.secondsSince1970
    }
}
