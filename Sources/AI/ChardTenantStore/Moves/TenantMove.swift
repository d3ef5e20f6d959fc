import ChardPostgres
import ChardSharding
import Logging

/// Moves a range of tenants to another server while tasks go on reading and writing; nothing is lost or doubled.
///
/// How: triggers on the source log every changed row (`MoveWatch`). All rows are copied and compared, and then the logged
/// ones in rounds. When a round is short, writers wait, the rest is copied and compared, and in one statement the source
/// gives the range away (`MoveSwitch`). From then on it answers with the new owner, and workers follow. Last, the source's
/// rows go.
///
/// All state is in the servers, written in the transaction that does the step: a mover that dies at any point is
/// followed by another, which goes on; its fence lapses after 15 s if none does. A token keeps an older mover from
/// doing anything beside a newer one.
package final class TenantMove: Sendable {
    /// A number of seconds that the rest of a copy should not need by far; then writers take the fence down.
    static var fenceSeconds: Int { 15 }

    let layout: TenantLayout
    let range: TenantRange
    let target: MoveServer
    let servers: [MoveServer]
    let logger: Logger
    /// How long the servers may be away before the move gives up.
    let patience: Duration
    /// Gets a line when a phase begins.
    let progress: @Sendable (String) -> Void

    /// Throws `TenantError.conflict` when `target` is not a server of the layout.
    package init(
        _ range: TenantRange,
        to target: String,
        layout: TenantLayout,
        patience: Duration = .seconds(60),
        logger: Logger,
        report: @escaping @Sendable (String) -> Void = { _ in }
    ) throws {
        let options = PostgresPoolOptions(
            statementTimeout: .seconds(600),
            settings: ["application_name": "chard move", "datestyle": "ISO"]
        )
        servers = layout.servers.map {
            MoveServer(name: $0.name, pool: PostgresPool($0.url, options: options, logger: logger))
        }
        guard let server = servers.first(where: { $0.name == target }) else {
            let names = layout.servers.map(\.name).joined(separator: ", ")
            throw TenantError.conflict(
                "there is no server \"\(target)\" in shards.servers; configured servers: \(names)"
            )
        }
        self.target = server
        self.range = range
        self.layout = layout
        self.patience = patience
        self.logger = logger
        progress = report
    }

    /// Moves what is not on the target yet, and finishes what an earlier mover left.
    ///
    /// - Throws: `TenantError`, `PostgresError` or `CancellationError`; the same call then goes on from there.
    package func run() async throws -> TenantMoveReport {
        var report = TenantMoveReport()
        for server in servers { try await server.checkSetup() }
        for record in try await plan() {
            guard let source = servers.first(where: { $0.name == record.source }),
                let target = servers.first(where: { $0.name == record.target })
            else {
                throw TenantError.conflict(
                    """
                    an unfinished move refers to server \(record.source) or \(record.target), which is not in \
                    shards.servers
                    """
                )
            }
            let part = MovePart(
                record: record,
                source: source,
                target: target,
                width: layout.partitionWidth,
                patience: patience,
                logger: logger,
                report: { [progress] in progress("tenants \(record.range): \($0)") }
            )
            report.parts.append(try await persist(part))
        }
        for server in servers where server.name != target.name {
            try await server.checkIsEmpty(range, outcome: "tenants \(range) are on \(target.name), but")
        }
        return report
    }

    package func close() async {
        for server in servers { await server.pool.close() }
    }

    /// Begins again where the servers say, while they are away for less than `patience`.
    private func persist(_ part: MovePart) async throws -> TenantMoveReport.Part {
        var since: ContinuousClock.Instant?
        while true {
            do {
                return try await part.run()
            } catch let error as PostgresError where error.isRetriable {
                let now = ContinuousClock.now
                guard now - (since ?? now) < patience else {
                    throw TenantError.moveFailed(part.record.range, reason: error.description)
                }
                if since == nil { part.report("waiting for a server (\(error))") }
                since = since ?? now
                logger.warning("the move is waiting for an unavailable server", metadata: ["reason": "\(error)"])
                try await Task.sleep(for: .milliseconds(500))
            }
        }
    }
}
