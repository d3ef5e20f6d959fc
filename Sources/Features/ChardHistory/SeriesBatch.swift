import ChardMonitorModel
import GRDB

/// The counts of a batch of events, by span of time; added to those of the file.
package struct SeriesBatch {
    package enum Kind: Int {
        case all = 0
        case name, worker
        /// Only the run times, by the hour. The key is a name, a line break and an app version.
        case version
    }

    struct Key: Hashable {
        var step: Int
        var kind: Kind
        var key: String
        var time: Int
    }

    struct Counts {
        var numbers = [Int](repeating: 0, count: SeriesBatch.columns.count)
        var measures = SeriesMeasures()
    }

    static let columns = ["sent", "received", "started", "succeeded", "failed", "retried", "revoked", "rejected"]
    private static let positions = Dictionary(uniqueKeysWithValues: columns.enumerated().map { ($1, $0) })
    /// Events of this long ago are still counted where they belong; what a worker's clock says beyond is not believed.
    private static let late = 3600.0

    private let now: Double
    private var counts: [Key: Counts] = [:]

    init(now: Double) { self.now = now }

    /// The time at which an event is counted.
    func time(of event: TaskEventReading) -> Double {
        event.timestamp > now - Self.late && event.timestamp < now + 5 ? event.timestamp : now
    }

    package mutating func count(
        _ event: TaskEventReading,
        name: String?,
        worker: String?,
        runtime: Double?,
        waiting: Double?,
        usage: RunUsage?
    ) {
        guard let position = Self.positions[event.subject] else { return }
        change(at: time(of: event), name: name, worker: worker) { counts in
            counts.numbers[position] += 1
            if let runtime { counts.measures.runtime.add(runtime) }
            if let waiting { counts.measures.waiting.add(waiting) }
            if let usage { counts.measures.usage.add(usage) }
        }
    }

    /// Adds the measurements of a run that is counted already.
    mutating func measure(_ event: TaskEventReading, name: String?, runtime: Double?, usage: RunUsage?) {
        change(at: time(of: event), name: name, worker: event.hostname) { counts in
            if let runtime { counts.measures.runtime.add(runtime) }
            if let usage { counts.measures.usage.add(usage) }
        }
    }

    /// Counted at the start of the run, although a later event may have revealed it.
    mutating func count(queueTime: Double, at time: Double, name: String?, worker: String?) {
        change(at: time, name: name, worker: worker) { $0.measures.queueTime.add(queueTime) }
    }

    mutating func count(runtime: Double, at time: Double, name: String, version: String) {
        guard !version.isEmpty else { return }
        let place = Key(step: 3600, kind: .version, key: "\(name)\n\(version)", time: Int(time / 3600) * 3600)
        counts[place, default: Counts()].measures.runtime.add(runtime)
    }

    private mutating func change(at time: Double, name: String?, worker: String?, _ body: (inout Counts) -> Void) {
        var keys = [(Kind.all, "")]
        if let name { keys.append((.name, name)) }
        if let worker { keys.append((.worker, worker)) }
        for (kind, key) in keys {
            for step in SeriesSteps.all where step.has(kind) {
                let place = Key(step: step.seconds, kind: kind, key: key, time: step.beginning(of: time))
                body(&counts[place, default: Counts()])
            }
        }
    }

    package func write(to db: Database) throws {
        let (columns, measured) = (Self.columns, SeriesMeasures.columns)
        let read = try db.cachedStatement(
            sql: """
                SELECT \(measured.joined(separator: ", ")) FROM series
                WHERE step = ? AND kind = ? AND key = ? AND time = ?
                """
        )
        let write = try db.cachedStatement(
            sql: """
                INSERT INTO series (step, kind, key, time, \((columns + measured).joined(separator: ", ")))
                VALUES (\(databaseQuestionMarks(count: 4 + columns.count + measured.count)))
                ON CONFLICT (step, kind, key, time) DO UPDATE SET
                \(columns.map { "\($0) = \($0) + excluded.\($0)" }.joined(separator: ", ")),
                \(measured.map { "\($0) = excluded.\($0)" }.joined(separator: ", "))
                """
        )
        for (key, more) in counts {
            var measures = more.measures
            let place: [(any DatabaseValueConvertible)?] = [key.step, key.kind.rawValue, key.key, key.time]
            if let row = try Row.fetchOne(read, arguments: StatementArguments(place)) { measures.add(row, at: 0) }
            let values = more.numbers.map { $0 as (any DatabaseValueConvertible)? }
            try write.execute(arguments: StatementArguments(place + values + measures.values))
        }
    }
}

/// How finely time is cut, and for how long each is kept. A thousand workers must not fill the disk.
struct SeriesSteps: Sendable {
    let seconds: Int
    /// Seconds.
    let kept: Double

    static let fine = SeriesSteps(seconds: 10, kept: 6 * 3600)
    static let minutes = SeriesSteps(seconds: 60, kept: 2 * 86_400)
    static let hours = SeriesSteps(seconds: 3600, kept: 90 * 86_400)
    static let all = [fine, minutes, hours]

    func has(_ kind: SeriesBatch.Kind) -> Bool { kind != .worker || seconds > Self.fine.seconds }

    func beginning(of time: Double) -> Int { Int(time / Double(seconds)) * seconds }

    /// The coarsest that is fine enough and kept for so long.
    static func suitable(from: Double, step: Double, kind: SeriesBatch.Kind, now: Double) -> SeriesSteps {
        let kept = all.filter { $0.has(kind) && now - from <= $0.kept }
        return kept.last { Double($0.seconds) <= step } ?? kept.first ?? hours
    }
}
