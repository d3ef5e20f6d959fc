import ChardIO
import ChardPostgres
import ChardSharding

/// Compares the rows of two servers by the SHA-256 of their values, one page at a time.
struct MoveComparison: Sendable {
    /// A row that differs between the servers, or that only one of them has.
    struct Difference: Sendable {
        let key: RowKey
        /// The row's size on the source, or nil if only the target has it.
        let bytes: Int?
    }

    /// A row's key with the hash and the size of its values.
    private struct Fingerprint {
        let key: RowKey
        let hash: String
        let bytes: Int
    }

    private static let firstPageSize = 200
    private static let minPageSize = 10
    private static let maxPageSize = 5_000
    /// Roughly how much data a server should hash for one page.
    private static let bytesPerPage = 64_000_000

    let source: MoveServer
    let target: MoveServer
    let columns: MoveColumns

    /// Compares the rows of a span of tenants.
    ///
    /// - Parameters:
    ///   - span: One of the source's spans.
    ///   - first: The key at which to resume, or nil to start at the beginning.
    ///   - handle: Gets each page's differences in the order of their keys, and where the next page starts.
    func run(
        _ span: TenantSpan,
        from first: RowKey? = nil,
        handle: ([Difference], _ next: RowKey) async throws -> Void
    ) async throws {
        var start = first ?? RowKey(tenant: span.range.first, id: .min)
        var pageSize = Self.firstPageSize
        // Where the current tenant ended when the comparison reached it. Later rows are in the log of changes, and
        // following them here might never end.
        var tenantEnd: RowKey?

        while start.tenant <= span.range.last {
            let remainingTenants = TenantRange(clamping: start.tenant, span.range.last)
            let targetSpan = try await target.spans(of: remainingTenants).span(of: start.tenant)
            let (sourceRows, targetRows) = try await pages(of: span, and: targetSpan, from: start, limit: pageSize)

            let spanEnd = RowKey(tenant: targetSpan.range.last, id: .max)
            let end = Self.firstEnd(ofFullPages: [sourceRows, targetRows], size: pageSize) ?? spanEnd
            let differences = Self.differences(
                source: sourceRows.prefix { $0.key <= end },
                target: targetRows.prefix { $0.key <= end }
            )

            let endsWithinTenant = end.id < .max
            if endsWithinTenant, tenantEnd?.tenant != end.tenant {
                tenantEnd = try await lastKey(of: end.tenant, sourceSpan: span, targetSpan: targetSpan)
            }
            start = Self.nextStart(after: end, tenantEnd: tenantEnd)

            try await handle(differences, start)
            pageSize = Self.pageSize(after: sourceRows)
        }
    }

    /// A full page may have more rows after it, so two pages are only comparable up to the first such end.
    ///
    /// - Returns: Nil if no page is full.
    private static func firstEnd(ofFullPages pages: [[Fingerprint]], size: Int) -> RowKey? {
        pages.filter { $0.count == size }.compactMap { $0.last?.key }.min()
    }

    /// The key at which the next page starts. Rows that were added after `tenantEnd` are skipped.
    private static func nextStart(after end: RowKey, tenantEnd: RowKey?) -> RowKey {
        guard let tenantEnd, end.tenant == tenantEnd.tenant, end >= tenantEnd else { return end.next }
        return RowKey(tenant: end.tenant + 1, id: .min)
    }

    /// Chooses the next page's number of rows from the average size of the previous page's rows.
    private static func pageSize(after rows: [Fingerprint]) -> Int {
        let averageBytes = rows.reduce(0) { $0 + $1.bytes } / max(1, rows.count)
        return min(maxPageSize, max(minPageSize, bytesPerPage / max(1, averageBytes)))
    }

    private static func differences(source: ArraySlice<Fingerprint>, target: ArraySlice<Fingerprint>) -> [Difference] {
        var unmatchedHashes = Dictionary(target.map { ($0.key, $0.hash) }) { first, _ in first }
        var differences: [Difference] = []
        for row in source where unmatchedHashes.removeValue(forKey: row.key) != row.hash {
            differences.append(Difference(key: row.key, bytes: row.bytes))
        }
        guard !unmatchedHashes.isEmpty else { return differences }

        differences += unmatchedHashes.keys.map { Difference(key: $0, bytes: nil) }
        return differences.sorted { $0.key < $1.key }
    }

    /// Reads one page from both servers concurrently. Neither goes beyond the target's span.
    private func pages(
        of sourceSpan: TenantSpan,
        and targetSpan: TenantSpan,
        from start: RowKey,
        limit: Int
    ) async throws -> (source: [Fingerprint], target: [Fingerprint]) {
        let lastTenant = targetSpan.range.last
        return try await concurrently(
            { try await self.page(of: sourceSpan.table, on: source, from: start, through: lastTenant, limit: limit) },
            { try await self.page(of: targetSpan.table, on: target, from: start, through: lastTenant, limit: limit) }
        )
    }

    /// Returns the tenant's highest key on either server.
    private func lastKey(of tenant: Int, sourceSpan: TenantSpan, targetSpan: TenantSpan) async throws -> RowKey {
        let sourceID = try await lastID(of: tenant, in: sourceSpan.table, on: source)
        let targetID = try await lastID(of: tenant, in: targetSpan.table, on: target)
        return RowKey(tenant: tenant, id: max(sourceID, targetID))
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
        limit: Int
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
