import ChardPostgres
import ChardSharding

extension MovePart {
    /// Rejects a move that cannot be exact, before anything is changed.
    func check() async throws {
        _ = try await MoveColumns(from: source, to: target, range)
        _ = try await MoveTables(from: source, to: target, range)
        try await source.checkDependents(range)
        try await target.checkDependents(range)
        try await checkTargetIsEmpty()
    }

    /// Checks that the target has no rows of these tenants, unless the move has already begun there. From then on, the
    /// target's triggers admit only the mover's rows.
    func checkTargetIsEmpty() async throws {
        let activeRanges = try await target.pool.query(
            "SELECT FROM chard.tenant_ranges WHERE first <= $2 AND last >= $1 AND state <> 'moved'",
            [.int(range.first), .int(range.last)]
        )
        if activeRanges.isEmpty { try await target.checkIsEmpty(range, outcome: "cannot move tenants \(range):") }
    }

    /// Checks, after the switch, that deleting the source's rows loses nothing.
    ///
    /// A partition that was verified and has been guarded since needs no comparison, and tasks may already have changed
    /// its copy. Others are compared again, for example if an older Chard made the switch.
    func checkSourceIsCopied() async throws {
        try await source.checkDependents(range)

        let spans = try await source.spans(of: range).filter { $0.table != nil }
        let unverifiedSpans: [TenantSpan]
        if let verifiedStamps = try await pruneVerifiedPartitions(keeping: spans.compactMap(\.stamp)) {
            unverifiedSpans = spans.filter { !verifiedStamps.contains($0.stamp ?? "") }
            if unverifiedSpans.isEmpty { return }
        } else {
            // The source's schema is too old to record what was verified.
            unverifiedSpans = spans
        }
        try await checkTargetHasRows(of: unverifiedSpans)
    }

    /// Throws if a row that the source has in these spans is different or missing on the target.
    private func checkTargetHasRows(of spans: [TenantSpan]) async throws {
        try await MoveWatch(server: source).update(for: range, within: patience)
        let columns = try await MoveColumns(from: source, to: target, range)
        let comparison = MoveComparison(source: source, target: target, columns: columns)
        for span in spans {
            try await comparison.run(span) { differences, _ in
                guard let row = differences.first(where: { $0.bytes != nil }), let table = span.table else { return }
                throw TenantError.conflict(
                    "tenants \(range) are on \(target.name), but their rows on \(source.name) were kept, because "
                        + "\(row.key) is different or missing on \(target.name); "
                        + source.strayAdvice(table, span.range)
                )
            }
        }
    }

    /// Forgets the verified partitions that have changed since the switch, and returns the stamps of the others.
    ///
    /// - Returns: Nil if the source has no table of verified partitions.
    private func pruneVerifiedPartitions(keeping stamps: [String]) async throws -> Set<String>? {
        do {
            let rows = try await source.pool.pipeline([
                PostgresStatement(
                    "DELETE FROM chard.verified_partitions WHERE move_id = $1 AND stamp <> ALL (string_to_array($2, ','))",
                    [.text(record.id), .text(stamps.joined(separator: ","))]
                ),
                PostgresStatement("SELECT stamp FROM chard.verified_partitions WHERE move_id = $1", [.text(record.id)]),
            ])
            return Set(try rows[1].map { try $0.text("stamp") })
        } catch let error as PostgresError where error.isMissingTable {
            return nil
        }
    }
}
