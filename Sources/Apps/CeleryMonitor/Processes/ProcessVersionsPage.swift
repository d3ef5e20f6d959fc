import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// The published definitions, and two versions side by side.
struct ProcessVersionsPage: Page {
    struct Row: Sendable {
        var key: String
        var processName: String
        var versionText: String
        var versionPath: String
        /// Compares it with the previous version.
        var comparePath: String?
        var published: FormattedTime
        var publisher: String
        var open: String
        var isRetired: Bool
    }

    struct Line: Sendable {
        var left: String
        var right: String
        var leftClass: String
        var rightClass: String
    }

    struct Model: Sendable {
        var rows: [Row]
        var compared: String?
        var leftTitle: String
        var rightTitle: String
        var isSide: Bool
        var lines: [Line]
        var canOperate: Bool
    }

    static let path = "/process-versions"
    static let template = "process-versions"
    static let section: Section? = .processes

    private let name: String?
    private let version: String?
    private let beside: String?
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        name = request.value("name")
        version = request.value("version")
        beside = request.value("beside")
        canOperate = !request.isReadOnly
    }

    static func path(_ name: String, _ version: String, beside: String? = nil) -> String {
        path + Format.query([("name", name), ("version", version)] + (beside.map { [("beside", $0)] } ?? []))
    }

    var topics: Set<Topic> { [.every(seconds: 15)] }

    func title(_ model: Model) -> String { model.compared ?? "Process versions" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let all: [PublishedDefinition]
        do {
            all = try await monitor.asking { try await $0.definitions() }
        } catch PageError.notFound {
            all = []
        }
        let left = try await source(beside, monitor)
        let right = try await source(version, monitor)
        return Model(
            rows: all.enumerated().map { place, one in
                let before = all.dropFirst(place + 1).first { $0.name == one.name }
                let text = one.version.description
                return Row(
                    key: "\(one.name) \(text)",
                    processName: one.name,
                    versionText: text,
                    versionPath: Self.path(one.name, text),
                    comparePath: before.map { Self.path(one.name, text, beside: $0.version.description) },
                    published: Format.time(one.published.secondsSince1970, now: now),
                    publisher: one.publisher,
                    open: Format.count(one.open),
                    isRetired: one.retired != nil
                )
            },
            compared: right == nil ? nil : [name, version].compactMap(\.self).joined(separator: " "),
            leftTitle: beside ?? "",
            rightTitle: version ?? "",
            isSide: left != nil,
            lines: right.map { Self.lines(left, $0) } ?? [],
            canOperate: canOperate
        )
    }

    /// The text of a version. Nil if none was requested.
    private func source(_ version: String?, _ monitor: Monitor) async throws -> [String]? {
        guard let name, let version else { return nil }
        guard let number = SemanticVersion(version),
            let found = try await monitor.asking({ try await $0.definition(name, number) })
        else {
            throw PageError.notFound("\(Format.short(name, 60)) \(Format.short(version, 40)) is not published.")
        }
        return found.yaml.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    }

    /// A line diff, with removals on the left and additions on the right.
    private static func lines(_ left: [String]?, _ right: [String]) -> [Line] {
        guard let left else { return right.map { Line(left: "", right: $0, leftClass: "", rightClass: "") } }
        let difference = right.difference(from: left)
        var removed = Set<Int>()
        var inserted = Set<Int>()
        for change in difference {
            switch change {
            case .remove(let place, _, _): removed.insert(place)
            case .insert(let place, _, _): inserted.insert(place)
            }
        }
        var lines = [Line]()
        var l = 0
        var r = 0
        while l < left.count || r < right.count {
            let isGone = removed.contains(l)
            let isNew = inserted.contains(r)
            if isGone && isNew {
                lines.append(Line(left: left[l], right: right[r], leftClass: "gone", rightClass: "new"))
                (l, r) = (l + 1, r + 1)
            } else if isGone {
                lines.append(Line(left: left[l], right: "", leftClass: "gone", rightClass: ""))
                l += 1
            } else if isNew {
                lines.append(Line(left: "", right: right[r], leftClass: "", rightClass: "new"))
                r += 1
            } else {
                guard l < left.count, r < right.count else { break }
                lines.append(Line(left: left[l], right: right[r], leftClass: "", rightClass: ""))
                (l, r) = (l + 1, r + 1)
            }
        }
        return lines
    }
}
