import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// The published definitions, and two versions side by side.
struct ProcessVersionsPage: Page {
    /// One published version.
    struct Row: Sendable {
        var key: String
        var processName: String
        var versionText: String
        var versionPath: String
        /// The link that compares this version with the previous one.
        var comparePath: String?
        var published: FormattedTime
        var publisher: String
        /// The number of processes of this version that have not ended.
        var open: String
        var isRetired: Bool
    }

    /// One row of the comparison.
    struct Line: Sendable {
        var left: String
        var right: String
        var leftClass: String
        var rightClass: String
    }

    struct Model: Sendable {
        var rows: [Row]
        /// The name and the version whose definition is shown, if any.
        var compared: String?
        var leftTitle: String
        var rightTitle: String
        /// Whether two versions are shown side by side.
        var isSide: Bool
        var lines: [Line]
        var canOperate: Bool
    }

    static let path = "/process-versions"
    static let template = "process-versions"
    static let section: Section? = .processes

    private let name: String?
    private let version: String?
    /// The version that `version` is compared with.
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
            all = try await monitor.withProcessEngine { try await $0.definitions() }
        } catch PageError.notFound {
            all = []
        }
        let left = try await source(beside, monitor)
        let right = try await source(version, monitor)
        return Model(
            rows: all.indices.map { Self.row(at: $0, in: all, now: now) },
            compared: right == nil ? nil : [name, version].compactMap(\.self).joined(separator: " "),
            leftTitle: beside ?? "",
            rightTitle: version ?? "",
            isSide: left != nil,
            lines: right.map { Self.lines(left, $0) } ?? [],
            canOperate: canOperate
        )
    }

    /// - Parameter definitions: All published definitions. The versions of one name are sorted, the newest first.
    private static func row(at index: Int, in definitions: [PublishedDefinition], now: Double) -> Row {
        let definition = definitions[index]
        let previous = definitions.dropFirst(index + 1).first { $0.name == definition.name }
        let version = definition.version.description
        return Row(
            key: "\(definition.name) \(version)",
            processName: definition.name,
            versionText: version,
            versionPath: path(definition.name, version),
            comparePath: previous.map { path(definition.name, version, beside: $0.version.description) },
            published: Format.time(definition.published.secondsSince1970, now: now),
            publisher: definition.publisher,
            open: Format.count(definition.open),
            isRetired: definition.retired != nil
        )
    }

    /// The lines of a version's YAML, or nil if no version was requested.
    private func source(_ version: String?, _ monitor: Monitor) async throws -> [String]? {
        guard let name, let version else { return nil }
        guard let number = SemanticVersion(version),
            let published = try await monitor.withProcessEngine({ try await $0.definition(name, number) })
        else {
            throw PageError.notFound("\(Format.short(name, 60)) \(Format.short(version, 40)) is not published.")
        }
        return published.yaml.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    }

    /// A line diff, with removals on the left and additions on the right.
    private static func lines(_ left: [String]?, _ right: [String]) -> [Line] {
        guard let left else { return right.map { Line(left: "", right: $0, leftClass: "", rightClass: "") } }
        let difference = right.difference(from: left)
        var removed = Set<Int>()
        var inserted = Set<Int>()
        for change in difference {
            switch change {
            case .remove(let offset, _, _): removed.insert(offset)
            case .insert(let offset, _, _): inserted.insert(offset)
            }
        }

        var lines = [Line]()
        var leftIndex = 0
        var rightIndex = 0
        while leftIndex < left.count || rightIndex < right.count {
            let isRemoved = removed.contains(leftIndex)
            let isInserted = inserted.contains(rightIndex)
            let isUnchanged = !isRemoved && !isInserted
            if isUnchanged, leftIndex >= left.count || rightIndex >= right.count { break }

            var line = Line(
                left: "",
                right: "",
                leftClass: isRemoved ? "gone" : "",
                rightClass: isInserted ? "new" : ""
            )
            if isRemoved || isUnchanged {
                line.left = left[leftIndex]
                leftIndex += 1
            }
            if isInserted || isUnchanged {
                line.right = right[rightIndex]
                rightIndex += 1
            }
            lines.append(line)
        }
        return lines
    }
}
