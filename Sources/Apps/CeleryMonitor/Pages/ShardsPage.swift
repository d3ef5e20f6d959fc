import ChardAlerts
import ChardMonitorModel

/// The stores behind the tasks: PostgreSQL's shards, vector stores, and what they hold.
struct ShardsPage: Page {
    struct Server: Sendable {
        var serverName: String
        var serverKind: String
        var serverAddress: String
        var serverProblem: String?
        var serverFacts: [FactGroup.Fact]
    }

    struct Table: Sendable {
        var tableTitle: String
        var tableColumns: [Column]
        var tableRows: [Row]
        var tableMore: String?
    }

    struct Column: Sendable {
        var columnTitle: String
        /// `num` where every cell is a figure.
        var columnClass: String
    }

    struct Row: Sendable {
        var rowHead: String
        var rowCells: [Cell]
    }

    struct Cell: Sendable {
        var cellLabel: String
        var cellText: String
        var cellClass: String
    }

    struct Model: Sendable {
        var servers: [Server]
        var tables: [Table]
    }

    static let path = "/shards"
    static let template = "shards"
    static let section: Section? = .shards
    private static let mostRows = 500

    init(_ request: PageRequest) throws(PageError) {}

    var topics: Set<Topic> { [.every(seconds: 10)] }

    func model(_ monitor: Monitor) async throws -> Model {
        guard let shards = monitor.shards else { return Model(servers: [], tables: []) }
        let report =
            (try? await monitor.ask(.stores) { await shards.report() })
            ?? shards.lastReport ?? Self.withoutContents(monitor.dependencies.all)
        return Model(
            servers: report.servers.map { server in
                Server(
                    serverName: server.name,
                    serverKind: server.kind,
                    serverAddress: server.address,
                    serverProblem: server.problem,
                    serverFacts: server.facts.map { FactGroup.Fact(factName: $0.label, factValue: $0.value) }
                )
            },
            tables: report.tables.filter { !$0.rows.isEmpty }.map(Self.table)
        )
    }

    /// The stores as their checks know them.
    private static func withoutContents(_ all: [DependencyStatus]) -> ShardsReport {
        let servers = all.filter { $0.dependency.link == path }.map { status in
            ShardsReport.Server(
                name: status.dependency.name,
                kind: "",
                address: status.dependency.server?.address ?? "",
                problem: status.condition.problem,
                facts: []
            )
        }
        return ShardsReport(servers: servers, tables: [])
    }

    private static func table(_ table: ShardsReport.Table) -> Table {
        let columns = table.columns.enumerated().map { place, title in
            let isNumber = place > 0 && table.rows.allSatisfy { place < $0.count && $0[place].first?.isNumber == true }
            return Column(columnTitle: title, columnClass: isNumber ? "num" : "")
        }
        return Table(
            tableTitle: table.title,
            tableColumns: columns,
            tableRows: table.rows.prefix(mostRows).map { row in
                Row(
                    rowHead: row.first ?? "",
                    rowCells: zip(columns, row).dropFirst().map {
                        Cell(cellLabel: $0.columnTitle, cellText: $1, cellClass: $0.columnClass)
                    }
                )
            },
            tableMore: table.rows.count > mostRows ? "and \(Format.count(table.rows.count - mostRows)) more" : nil
        )
    }
}
