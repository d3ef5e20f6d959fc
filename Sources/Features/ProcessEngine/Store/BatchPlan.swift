/// SQL that lets PostgreSQL plan a statement about a batch of processes once, instead of for each transaction.
enum BatchPlan {
    /// The first parameter, an array. If the planner sees its length, a short one seems to be worth a plan of its own.
    static func keys(_ type: String = "uuid") -> String { "(SELECT $1::\(type)[])::\(type)[]" }

    /// A join that can only look up each key. A plan that scans the table while that is small would be kept as it grows.
    static func lookup(_ column: String, _ key: String) -> String { "\(column) = ANY (ARRAY[\(key)])" }
}
