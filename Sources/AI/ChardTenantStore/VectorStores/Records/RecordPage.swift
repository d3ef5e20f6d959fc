import ChardAIClients

/// Where a listing of keys continues. Each store uses the part that fits its API.
package struct RecordCursor: Sendable {
    /// The first key of the next page.
    var key: RawJSON = .null
    /// The number of records before the next page.
    var offset = 0
    /// The last keys that were listed and not deleted. They show how far others' deletions have shifted `offset`.
    var anchors: Set<RecordKey> = []
}

/// One page of a collection's keys.
package struct RecordPage: Sendable {
    var keys: [RecordKey]
    /// Where the next page starts, or nil after the last page.
    var next: RecordCursor?

    /// Returns where the listing continues, after the caller has deleted some of this page's keys.
    func next(after cursor: RecordCursor, deleted: Set<RecordKey> = []) -> RecordCursor? {
        guard var next else { return nil }
        let kept = Set(keys).subtracting(deleted)
        next.offset -= deleted.count
        next.anchors = kept.isEmpty ? cursor.anchors : kept
        return next
    }
}
