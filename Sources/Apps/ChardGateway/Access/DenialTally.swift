import CeleryWorker
import ChardServices

/// One kind of denial. Equal values count as repeats.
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

    /// The most kinds of denials that are listed per client and minute. Further kinds are only counted by their status.
    static let maxKinds = 20
    private static let windowSeconds = 60.0

    /// How often each denial was repeated in the current minute.
    private var repeats: [Denial: Int] = [:]
    /// The number of different denials of each client in the current minute.
    private var kinds: [String?: Int] = [:]
    private var due: [AuditRecord] = []
    /// The end of the current minute, or nil before its first denial.
    private var windowEnd: Double?

    mutating func add(_ denial: Denial, now: Double) {
        windowEnd = windowEnd ?? now + Self.windowSeconds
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
        var record = AuditRecord(
            who: denial.client ?? "unauthenticated",
            action: AuditRecord.denialAction,
            subject: denial.request,
            details: details,
            outcome: "\(denial.status): \(denial.detail)",
            isError: true
        )
        record.time = now
        record.address = denial.address
        return record
    }
}
