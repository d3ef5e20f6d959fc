/// SQL that lets PostgreSQL plan a statement about a batch of processes once, instead of for each transaction.
enum BatchPlan {
    /// The first parameter, an array, with its length hidden from the planner. A short array would otherwise seem to be
    /// worth a plan of its own.
    static func keys(_ type: String = "uuid") -> String { "(SELECT $1::\(type)[])::\(type)[]" }

    /// A join condition that has to search an index for each key. With `=`, the cached plan would scan a table that was
    /// small once.
    static func lookup(_ column: String, _ key: String) -> String { "\(column) = ANY (ARRAY[\(key)])" }
}
