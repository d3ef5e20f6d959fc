/// Which tasks, and in which order.
struct TaskFilter: Sendable, Hashable {
    enum Order: String, Sendable, CaseIterable {
        /// When it came first.
        case received
        /// Of the newest event.
        case timestamp
        case started, runtime, name, state, worker
    }

    /// Rows of the history, as `OpenTasks` selects them.
    enum Numbers: Sendable, Hashable {
        case only([Int64])
        case except([Int64])
    }

    /// Any of these; empty: all.
    var states: Set<String> = []
    /// Of names, workers and queues: exactly, or with `*` for any characters.
    var name: String?
    var worker: String?
    var queue: String?
    var tenant: String?
    /// Of an id, its beginning.
    var id: String?
    var root: String?
    /// Of the time when it was received, else sent; seconds since 1970.
    var from: Double?
    var to: Double?
    /// Words in name, arguments, result, exception; all of them.
    var text: String?
    /// Words of a line that it has logged; all of them in the same line.
    var log: String?
    /// The kind of its exception: `ValueError`.
    var exception: String?
    /// Seconds that it ran at least.
    var minimalRuntime: Double?
    var order = Order.received
    var isDescending = true
    var numbers: Numbers?
}

/// A page of tasks.
struct TaskPage: Sendable {
    var tasks: [TaskRecord]
    /// Where the next page begins; nil on the last one. Opaque.
    var next: String?
    /// How many there are in all; nil when counting would take too long.
    var total: Int?
    /// How many there are in each state, whichever states the filter names; nil when that was not asked for or would
    /// take too long.
    var states: [String: Int]?
}
