import CeleryWorker
import ChardServices

/// Turns denials into a bounded number of audit entries, in which every denial is counted.
///
/// The first denial of its kind in a minute gets an entry at once. Its repeats share one entry at the end of the minute.
struct DenialTally {
    struct Denial: Hashable {
        /// Nil if the caller is not authenticated.
        var client: String?
        var address: String
        /// The method and the path.
        var request: String
        var status: Int
        var detail: String
    }

    /// Per client and minute. Further kinds are only counted by their status.
    static let maxKinds = 20
    private static let window = 60.0

    private var repeats: [Denial: Int] = [:]
    private var kinds: [String?: Int] = [:]
    private var due: [AuditRecord] = []
    private var windowEnd: Double?

    mutating func add(_ denial: Denial, now: Double) {
        windowEnd = windowEnd ?? now + Self.window
        if let count = repeats[denial] {
            repeats[denial] = count + 1
        } else if kinds[denial.client, default: 0] < Self.maxKinds {
            kinds[denial.client, default: 0] += 1
            repeats[denial] = 0
            due.append(Self.entry(denial, details: "", now: now))
        } else {
            let other = Denial(
                client: denial.client,
                address: "various",
                request: "various requests",
                status: denial.status,
                detail: "too many different denials to list"
            )
            repeats[other, default: 0] += 1
        }
    }

    /// Removes and returns the entries that are due. With `isFinal`, all are due.
    mutating func take(now: Double, isFinal: Bool = false) -> [AuditRecord] {
        var entries = due
        due = []
        guard let end = windowEnd, isFinal || now >= end else { return entries }
        for (denial, count) in repeats where count > 0 {
            entries.append(Self.entry(denial, details: "\(count) more within a minute", now: now))
        }
        repeats = [:]
        kinds = [:]
        windowEnd = nil
        return entries
    }

    private static func entry(_ denial: Denial, details: String, now: Double) -> AuditRecord {
        var deed = AuditRecord(
            who: denial.client ?? "unauthenticated",
            action: AuditRecord.denialAction,
            subject: denial.request,
            details: details,
            outcome: "\(denial.status): \(denial.detail)",
            isError: true
        )
        deed.time = now
        deed.address = denial.address
        return deed
    }
}
