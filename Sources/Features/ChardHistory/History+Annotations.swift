import ChardCrypto
import GRDB

/// A change that may explain a chart.
package struct Annotation: Sendable, Hashable {
    package enum Kind: String, Sendable {
        /// A worker started, stopped or was replaced.
        case worker
        /// An operator's action.
        case action
        /// A decision of the autoscaler.
        case scaling
        /// A rollout. The subject is the app, and the text is its version.
        case version
        /// A version that was already running when the monitor first heard the app. Charts do not show it.
        case firstVersion = "first-version"
    }

    /// Seconds since 1970.
    package var time: Double
    package var kind: Kind
    /// A worker, a queue or a service.
    package var subject: String
    /// For a worker or a service, the text follows the subject in a sentence. For an action, it is a whole sentence.
    package var text: String

    package init(time: Double, kind: Kind, subject: String, text: String) {
        self.time = time
        self.kind = kind
        self.subject = subject
        self.text = text
    }
}

extension History {
    /// One query returns at most this many annotations.
    private static let maxAnnotations = 500
    /// The table keeps at most this many annotations.
    private static let keptAnnotations = 100_000

    /// Records changes of workers.
    package func annotate(_ annotations: [Annotation]) async throws {
        guard !annotations.isEmpty else { return }
        _ = try await write("recording worker changes") { db in
            for annotation in annotations {
                try db.cachedStatement(sql: "INSERT INTO annotations (time, worker, text) VALUES (?, ?, ?)")
                    .execute(arguments: [annotation.time, annotation.storedSubject, annotation.text])
            }
        }
    }

    /// Returns the changes of workers, the operators' actions and the scaling decisions in a period, the newest first.
    ///
    /// - Parameter subject: A worker or a queue. Actions on all workers are included. Nil for all.
    package func annotations(from: Double, to: Double, of subject: String? = nil) async throws -> [Annotation] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT * FROM (
                      SELECT time, 'worker' AS kind, worker AS subject, '' AS who, '' AS action, '' AS details, text
                      FROM annotations WHERE time >= :from AND time < :to AND worker NOT GLOB 'first-version:*'
                        AND (:subject IS NULL OR worker = :subject OR worker GLOB 'version:*')
                      ORDER BY time DESC LIMIT :limit
                    ) UNION ALL SELECT * FROM (
                      SELECT time, 'action', subject, who, action, details, outcome
                      FROM audit WHERE time >= :from AND time < :to AND NOT is_error
                        AND (action GLOB 'queue-*' OR action GLOB 'worker-*' OR action GLOB 'flow-*'
                          OR action IN ('tasks-retry', 'tasks-pause', 'tasks-resume', 'dead-requeue'))
                        AND action NOT IN ('worker-events', 'worker-forget', 'worker-forget-dead')
                        AND (:subject IS NULL OR subject = :subject OR details LIKE '%, at all workers')
                      ORDER BY time DESC LIMIT :limit
                    ) UNION ALL SELECT * FROM (
                      SELECT time, 'scaling', service, '', '', '', before || ' → ' || after || ' replicas'
                      FROM decisions WHERE time >= :from AND time < :to AND is_applied AND before <> after
                        AND :subject IS NULL
                      ORDER BY time DESC LIMIT :limit
                    ) ORDER BY time DESC LIMIT :limit
                    """,
                arguments: ["from": from, "to": to, "subject": subject, "limit": Self.maxAnnotations]
            ).map(Annotation.init)
        }
    }

    /// The last recorded versions of apps, the oldest first.
    package func versions() async throws -> [Annotation] {
        try await database.read { db in
            try Row.fetchAll(
                db,
                sql: """
                    SELECT time, 'worker' AS kind, worker AS subject, text FROM annotations
                    WHERE worker GLOB 'version:*' OR worker GLOB 'first-version:*' ORDER BY number DESC LIMIT 40
                    """
            ).reversed().map(Annotation.init)
        }
    }

    static func pruneAnnotations(_ db: Database, now: Double) throws {
        try db.execute(
            sql: "DELETE FROM annotations WHERE time < ? OR number <= (SELECT max(number) FROM annotations) - ?",
            arguments: [now - SeriesSteps.hours.kept, keptAnnotations]
        )
    }
}

extension Annotation {
    /// Versions share a table with the changes of workers, so their subject is stored with the kind as a prefix.
    fileprivate var storedSubject: String { kind == .worker ? subject : "\(kind.rawValue):\(subject)" }

    fileprivate init(_ row: Row) {
        time = row["time"]
        subject = row["subject"]
        kind = Kind(rawValue: row["kind"]) ?? .worker
        text = Ciphertext.revealed(row["text"])
        for stored in [Kind.version, .firstVersion] where kind == .worker && subject.hasPrefix("\(stored.rawValue):") {
            kind = stored
            subject = String(subject.dropFirst(stored.rawValue.count + 1))
        }
        if kind == .action { text = actionSentence(row) }
    }

    private static let actionVerbs = [
        "pause": "Paused",
        "resume": "Resumed",
        "set": "Set rules for",
        "reset": "Reset the rules for",
    ]

    /// Describes an entry of the audit log, whose outcome is in `text`.
    private func actionSentence(_ row: Row) -> String {
        let who: String = row["who"]
        let action: String = row["action"]
        let details = Ciphertext.revealed(row["details"])
        var sentence = text

        // A worker's reply to a new limit does not name the limit.
        if action.hasPrefix("worker-"), !details.isEmpty {
            sentence = "\(action.dropFirst("worker-".count).replacing("-", with: " ")) \(details)"
        }
        // The command line records only that it has succeeded.
        if sentence == "done" {
            let verb = action.split(separator: "-").last.flatMap { Self.actionVerbs[String($0)] }
            sentence = "\(verb ?? action) \(subject)"
        }
        return "\(who): \(sentence)"
    }
}
