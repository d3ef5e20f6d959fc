import CeleryMonitor
import CeleryWorker
import ChardBuiltinTasks
import ChardIO
import ChardMonitorModel
import ChardSharding
import ChardTenantStore
import Foundation

/// What the stores hold, for the monitor's page Shards; asked at most every few seconds, however many look.
final class StoresReporter: ShardsReporter {
    private static let age = Duration.seconds(8)

    private let layout: TenantLayout?
    private let vectors: Vectors?
    private let known = Remembered<ShardsReport>()

    /// Nil when the settings name no store.
    init?(_ configuration: WorkerConfiguration) {
        layout = configuration.section(ShardSettings.self).layout
        // Throws only when no store is named.
        vectors = try? configuration.vectors(logger: .errorsOnly)
        if layout == nil, vectors == nil { return nil }
    }

    func report() async -> ShardsReport {
        // What is asked here throws nothing.
        (try? await known.value(age: Self.age) { await self.ask() }) ?? ShardsReport(servers: [], tables: [])
    }

    var lastReport: ShardsReport? { known.last }

    private func ask() async -> ShardsReport {
        let (one, other) = await concurrently({ await self.askPostgres() }, { await self.askVectors() })
        return ShardsReport(servers: one.servers + other.servers, tables: one.tables + other.tables)
    }

    private func askPostgres() async -> ShardsReport {
        guard let layout else { return ShardsReport(servers: [], tables: []) }
        let found = await ShardStatus.all(of: layout, exact: false, logger: .errorsOnly)
        let partitions = found.flatMap { status in
            status.partitions.map {
                [$0.name, status.server, "\($0.first)–\($0.last)", $0.rows.formatted(), Self.bytes($0.bytes)]
            }
        }
        let tables = found.flatMap { status in
            status.tables.map { [$0.name, status.server, $0.rows.formatted(), Self.bytes($0.bytes)] }
        }
        let moves = found.flatMap { status in status.moves.map { ["\($0.range)", status.server, $0.target, $0.phase] } }
        return ShardsReport(
            servers: found.map(Self.server),
            tables: [
                .init(
                    title: "Tenant table partitions",
                    columns: ["Partition", "Server", "Tenants", "Rows (estimated)", "Size"],
                    rows: partitions
                ),
                .init(
                    title: "Other tenant tables",
                    columns: ["Table", "Server", "Rows (estimated)", "Size"],
                    rows: tables
                ),
                .init(title: "Unfinished moves", columns: ["Tenants", "From", "To", "Phase"], rows: moves),
            ]
        )
    }

    private static func server(_ status: ShardStatus) -> ShardsReport.Server {
        let bytes = status.partitions.reduce(0) { $0 + $1.bytes } + status.tables.reduce(0) { $0 + $1.bytes }
        let rows = status.partitions.reduce(0) { $0 + $1.rows } + status.tables.reduce(0) { $0 + $1.rows }
        let ranges = status.ranges.map {
            ("Tenants \($0.range)", $0.state == "moved" ? "moved to \($0.owner)" : $0.state)
        }
        return .init(
            name: status.server,
            kind: "PostgreSQL",
            address: status.url,
            problem: status.problem,
            facts: status.problem != nil
                ? []
                : ranges + [
                    ("Partitions", "\(status.partitions.count)"), ("Rows (estimated)", rows.formatted()),
                    ("Size", Self.bytes(bytes)), ("Schema", "version \(status.schemaVersion)"),
                ]
        )
    }

    private func askVectors() async -> ShardsReport {
        guard let vectors else { return ShardsReport(servers: [], tables: []) }
        let status: VectorStatus
        do {
            status = try await VectorStatus.of(vectors)
        } catch {
            let problem = "cannot read the vector store layout: \(error)"
            let server = ShardsReport.Server(name: "vectors", kind: "Redis", address: "", problem: problem, facts: [])
            return ShardsReport(servers: [server], tables: [])
        }
        let layout =
            status.pending.map { "\(status.inForce); changing to \($0)" }
            ?? (status.wanted == status.inForce
                ? "\(status.inForce)" : "\(status.inForce); the settings specify \(status.wanted)")
        return ShardsReport(
            servers: status.stores.map { Self.server($0, layout) },
            tables: [
                .init(
                    title: "Vector collections",
                    columns: ["Collection", "Store", "Points", "Dimension", "Metric", "Place"],
                    rows: status.stores.flatMap { store in store.collections.map { Self.row($0, store) } }
                )
            ]
        )
    }

    private static func server(_ store: VectorStatus.Store, _ layout: String) -> ShardsReport.Server {
        let points = store.collections.reduce(0) { $0 + $1.points }
        return .init(
            name: store.name,
            kind: store.address.hasPrefix("qdrant")
                ? "Qdrant" : store.address.hasPrefix("chroma") ? "Chroma" : "vectors",
            address: store.address,
            problem: store.problem,
            facts: store.problem != nil
                ? []
                : [("Collections", "\(store.collections.count)"), ("Points", points.formatted()), ("Routing", layout)]
        )
    }

    private static func row(_ collection: VectorStatus.Collection, _ store: VectorStatus.Store) -> [String] {
        [
            collection.name, store.name, collection.points.formatted(), collection.dimension.map { "\($0)" } ?? "?",
            collection.metric.rawValue,
            collection.belongsHere ? (collection.isSpread ? "spread" : "single store") : "belongs elsewhere",
        ]
    }

    private static func bytes(_ count: Int) -> String { Int64(count).formatted(.byteCount(style: .memory)) }
}
