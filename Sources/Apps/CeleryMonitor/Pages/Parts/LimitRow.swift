import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// A task with its limits on one worker or on all, for the partial `limits.html`.
struct LimitRow: Sendable {
    var taskName: String
    var taskPath: String
    /// The rate limit in the workers' format, such as `9/m`.
    var rate: String?
    /// The soft and the hard time limit in seconds.
    var soft: String?
    var hard: String?
    /// How many workers report these limits, if they disagree.
    var doubt: String?

    private struct Limits: Hashable {
        var rate: String?
        var soft: String?
        var hard: String?
    }

    /// The options that `registered` appends to a name.
    static let items = ("rate_limit", "soft_time_limit", "time_limit")

    /// Makes one row for each task, with the limits that most workers report.
    ///
    /// - Parameter replies: Each worker's lines, such as `name [rate_limit=9/m time_limit=30]`.
    static func all(_ replies: [[CeleryValue]]) -> [LimitRow] {
        var byTask: [String: [Limits]] = [:]
        for line in replies.joined().compactMap(\.stringValue).compactMap(RegisteredLine.init) {
            let reported = line.options.mapValues { String($0.prefix(30)) }
            byTask[line.name, default: []].append(
                Limits(rate: reported["rate_limit"], soft: reported["soft_time_limit"], hard: reported["time_limit"])
            )
        }

        return byTask.sorted { $0.key < $1.key }.map { name, all in
            let counts = Dictionary(grouping: all) { $0 }.mapValues(\.count)
            // The rate breaks ties, so that the row does not change between two loads of the page.
            let usual = counts.max { ($0.value, $1.key.rate ?? "") < ($1.value, $0.key.rate ?? "") }
            return LimitRow(
                taskName: Format.short(name, 300),
                taskPath: TaskNamePage.link(name),
                rate: usual?.key.rate,
                soft: usual?.key.soft,
                hard: usual?.key.hard,
                doubt: counts.count > 1 ? "on \(usual?.value ?? 0) of \(all.count) workers" : nil
            )
        }
    }
}
