import ChardHistory
import ChardMonitorModel

/// The changes in a page's time range, for the partial `changes.html`: a list, and markers on the charts.
struct Changes: Sendable {
    struct Line: Sendable {
        var key: String
        /// Seconds since 1970.
        var seconds: String
        var time: FormattedTime
        var text: String
        var path: String
    }

    /// The lines that are always visible.
    var newest: [Line]
    /// The lines that are collapsed below `olderText`.
    var older: [Line]
    var olderText: String

    private static let maxVisibleLines = 4
    private static let maxNames = 3

    /// Reads the changes in a time range. Returns nil if nothing has changed.
    ///
    /// - Parameter subject: A worker or a queue, or nil for all.
    init?(_ monitor: Monitor, _ range: TimeRange, of subject: String? = nil, now: Double = Format.now) async throws {
        let (from, to) = range.bounds(now: now)
        let annotations = try await monitor.history.annotations(from: from, to: to, of: subject)
        self.init(annotations, step: range.step, now: now)
    }

    /// - Parameter step: Equal changes of several workers within this many seconds share one line.
    init?(_ annotations: [Annotation], step: Double, now: Double) {
        guard !annotations.isEmpty else { return nil }
        let lines = Self.grouped(Self.withoutReplacedWorkers(annotations), step: step).map { Self.line($0, now: now) }
        newest = Array(lines.prefix(Self.maxVisibleLines))
        older = Array(lines.dropFirst(Self.maxVisibleLines))
        olderText = "\(Format.count(older.count)) more"
    }

    /// A rollout is one change, so the workers that start and stop with it are left out.
    private static func withoutReplacedWorkers(_ annotations: [Annotation]) -> [Annotation] {
        let rollouts = annotations.filter { $0.kind == .version }.map(\.time)
        let routine: Set = ["came", "came back", "stopped", "restarted"]
        return annotations.filter { annotation in
            guard annotation.kind == .worker, routine.contains(annotation.text) else { return true }
            let isPartOfRollout = rollouts.contains { (-30...300).contains(annotation.time - $0) }
            return !isPartOfRollout
        }
    }

    /// Merges equal changes that fall on one point of the chart.
    private static func grouped(_ annotations: [Annotation], step: Double) -> [[Annotation]] {
        struct Key: Hashable {
            var point: Double
            var kind: Annotation.Kind
            var text: String
        }
        var groups: [[Annotation]] = []
        var groupIndices: [Key: Int] = [:]
        for annotation in annotations {
            let key = Key(point: (annotation.time / step).rounded(.down), kind: annotation.kind, text: annotation.text)
            if annotation.kind == .worker, let index = groupIndices[key] {
                groups[index].append(annotation)
            } else {
                groupIndices[key] = groups.count
                groups.append([annotation])
            }
        }
        return groups
    }

    /// How the pages word the changes that the history stores under these texts.
    private static let wording = [
        "came": "started",
        "came back": "started again",
        "fell silent": "stopped responding",
        "is heard of again": "resumed responding",
    ]

    private static func line(_ group: [Annotation], now: Double) -> Line {
        let annotation = group[0]
        let text =
            switch annotation.kind {
            case .action: annotation.text
            case .version, .firstVersion:
                "Deployed version \(annotation.text)\(annotation.subject.isEmpty ? "" : " of \(annotation.subject)")"
            case .worker, .scaling: "\(names(group)) \(wording[annotation.text] ?? annotation.text)"
            }
        return Line(
            key: "\(annotation.kind.rawValue)-\(annotation.time)-\(annotation.subject)",
            seconds: "\(annotation.time)",
            time: Format.time(annotation.time, now: now),
            text: Format.short(text, 200),
            path: path(group)
        )
    }

    /// Lists the subjects of a group once each, as in `a, b, c and 2 more`.
    private static func names(_ group: [Annotation]) -> String {
        let names = Set(group.map(\.subject)).sorted()
        let shown = names.prefix(maxNames).joined(separator: ", ")
        let others = names.count - maxNames
        return others > 0 ? "\(shown) and \(Format.count(others)) more" : shown
    }

    private static func path(_ group: [Annotation]) -> String {
        switch group[0].kind {
        case .worker: group.count == 1 ? "/workers/\(Format.path(group[0].subject))" : "/workers"
        case .version, .firstVersion: "/workers"
        case .action: "/audit"
        case .scaling: "/autoscaler"
        }
    }
}
