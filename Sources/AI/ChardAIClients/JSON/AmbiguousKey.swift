/// Stored metadata has two keys that a Swift dictionary would merge.
struct AmbiguousKey: Error, CustomStringConvertible {
    let key: String

    var description: String {
        "a record has two metadata keys \"\(key.prefix(60))\" that differ only in Unicode normalization; "
            + "rename one of them with the store's own client"
    }
}
