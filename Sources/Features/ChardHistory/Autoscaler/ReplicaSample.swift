/// How many replicas a service had at a moment, and what waited for them.
struct ReplicaSample: Sendable, Hashable {
    var service: String
    /// Seconds since 1970.
    var time: Double
    var replicas: Int
    var maximum: Int
    /// Messages; nil: nobody knew.
    var waiting: Double?
}
