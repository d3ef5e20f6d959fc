import CeleryWorker
import ChardDurableProcesses
import ChardIO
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

    /// One row of the definition that is shown, with the CSS classes of its two cells.
    struct Line: Sendable {
        var left: String
        var right: String
        var leftClass: String
        var rightClass: String

        /// A line that is shown without a comparison.
        init(plain text: String) {
            left = ""
            right = text
            leftClass = ""
            rightClass = ""
        }

        init(_ row: SideBySideDiff.Row) {
            left = row.old ?? ""
            right = row.new ?? ""
            leftClass = row.isChanged && row.old != nil ? "gone" : ""
            rightClass = row.isChanged && row.new != nil ? "new" : ""
        }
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
    private let baseVersion: String?
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        name = request.value("name")
        version = request.value("version")
        baseVersion = request.value("beside")
        canOperate = !request.isReadOnly
    }

    /// The link to a version, or to its comparison with `baseVersion`.
    static func path(_ name: String, _ version: String, comparedWith baseVersion: String? = nil) -> String {
        var fields = [(key: "name", value: name), (key: "version", value: version)]
        if let baseVersion { fields.append(("beside", baseVersion)) }
        return path + Format.query(fields)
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
        let left = try await yamlLines(of: baseVersion, monitor: monitor)
        let right = try await yamlLines(of: version, monitor: monitor)
        return Model(
            rows: all.indices.map { Self.row(at: $0, in: all, now: now) },
            compared: right == nil ? nil : [name, version].compactMap(\.self).joined(separator: " "),
            leftTitle: baseVersion ?? "",
            rightTitle: version ?? "",
            isSide: left != nil,
            lines: Self.lines(old: left, new: right),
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
            comparePath: previous.map { path(definition.name, version, comparedWith: $0.version.description) },
            published: Format.time(definition.published.secondsSince1970, now: now),
            publisher: definition.publisher,
            open: Format.count(definition.open),
            isRetired: definition.retired != nil
        )
    }

    /// The lines of a version's YAML, or nil if no version was requested.
    private func yamlLines(of version: String?, monitor: Monitor) async throws -> [String]? {
        guard let name, let version else { return nil }
        guard let number = SemanticVersion(version),
            let published = try await monitor.withProcessEngine({ try await $0.definition(name, number) })
        else {
            throw PageError.notFound("\(Format.short(name, 60)) \(Format.short(version, 40)) is not published.")
        }
        return published.yaml.splitLines(omittingEmptySubsequences: false).map(String.init)
    }

    private static func lines(old: [String]?, new: [String]?) -> [Line] {
        guard let new else { return [] }
        guard let old else { return new.map { Line(plain: $0) } }
        return SideBySideDiff(old: old, new: new).rows.map { Line($0) }
    }
}
