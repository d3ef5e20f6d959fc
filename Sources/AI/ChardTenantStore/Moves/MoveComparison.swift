import ChardPostgres
import ChardSharding

/// Compares the rows of two servers by the SHA-256 of their values, one page at a time.
struct MoveComparison: Sendable {
    /// A row that differs between the servers, or that only one of them has.
    struct Difference: Sendable {
        let key: RowKey
        /// Its size on the source; nil if only the target has it.
        let bytes: Int?
    }

    private struct Fingerprint {
        let key: RowKey
        let hash: String
        let bytes: Int
    }

    let source: MoveServer
    let target: MoveServer
    let columns: MoveColumns

    /// - Parameters:
    ///   - span: Of the source.
    ///   - first: Where to resume.
    ///   - handle: Gets each page's differences in the order of their keys, and where the next page starts.
    func run(
        _ span: TenantSpan,
        from first: RowKey? = nil,
        handle: ([Difference], _ next: RowKey) async throws -> Void
    ) async throws {
        var start = first ?? RowKey(tenant: span.range.first, id: .min)
        var limit = 200
        // Where the current tenant ended when the comparison reached it. Later rows are in the log of changes, and
        // following them here might never end.
        var tenantEnd = RowKey(tenant: -1, id: .max)
        while start.tenant <= span.range.last {
            let rest = TenantRange(clamping: start.tenant, span.range.last)
            let other = try await target.spans(of: rest).span(of: start.tenant)
            let key = start
            let count = limit
            async let sourcePage = page(of: span.table, on: source, from: key, through: other.range.last, count)
            let here = try await page(of: other.table, on: target, from: key, through: other.range.last, count)
            let there = try await sourcePage
            let ends = [there, here].filter { $0.count == limit }.compactMap { $0.last?.key }
            let end = ends.min() ?? RowKey(tenant: other.range.last, id: .max)

            let differences = Self.differences(there.prefix { $0.key <= end }, here.prefix { $0.key <= end })
            if end.id < .max, tenantEnd.tenant != end.tenant {
                let sourceID = try await lastID(of: end.tenant, in: span.table, on: source)
                let targetID = try await lastID(of: end.tenant, in: other.table, on: target)
                tenantEnd = RowKey(tenant: end.tenant, id: max(sourceID, targetID))
            }
            let isTenantDone = end.tenant == tenantEnd.tenant && end >= tenantEnd
            start = isTenantDone ? RowKey(tenant: end.tenant + 1, id: .min) : end.next
            try await handle(differences, start)
            // A server hashes about 64 MB for a page.
            let average = there.reduce(0) { $0 + $1.bytes } / max(1, there.count)
            limit = min(5_000, max(10, 64_000_000 / max(1, average)))
        }
    }

    private static func differences(_ there: ArraySlice<Fingerprint>, _ here: ArraySlice<Fingerprint>) -> [Difference] {
        var hashes = Dictionary(here.map { ($0.key, $0.hash) }) { first, _ in first }
        let changed = there.filter { hashes.removeValue(forKey: $0.key) != $0.hash }
            .map { Difference(key: $0.key, bytes: $0.bytes) }
        guard !hashes.isEmpty else { return changed }
        return (changed + hashes.keys.map { Difference(key: $0, bytes: nil) }).sorted { $0.key < $1.key }
    }

    private func lastID(of tenant: Int, in table: String?, on server: MoveServer) async throws -> Int {
        guard let table else { return .min }
        let sql = "SELECT id FROM \(table) WHERE tenant_id = $1 ORDER BY id DESC LIMIT 1"
        return try await server.lookUp(sql, [.int(tenant)]).first?.int(0) ?? .min
    }

    private func page(
        of table: String?,
        on server: MoveServer,
        from start: RowKey,
        through tenant: Int,
        _ limit: Int
    ) async throws -> [Fingerprint] {
        guard let table else { return [] }
        return try await server.scan(
            """
            SELECT tenant_id, id, encode(sha256(convert_to(text, 'UTF8')), 'hex'), octet_length(text) FROM (
                SELECT r.tenant_id, r.id, \(columns.text) AS text FROM \(table) r
                WHERE (r.tenant_id, r.id) >= ($1, $2) AND r.tenant_id <= $3 ORDER BY 1, 2 LIMIT $4
            ) page
            """,
            [.int(start.tenant), .int(start.id), .int(tenant), .int(limit)]
        ).map {
            Fingerprint(
                key: RowKey(tenant: try $0.int(0), id: try $0.int(1)),
                hash: try $0.text(2),
                bytes: try $0.int(3)
            )
        }
    }
}
