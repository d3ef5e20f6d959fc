/// How many replicas a service had at a moment, and what waited for them.
package struct ReplicaSample: Sendable, Hashable {
    package var service: String
    /// Seconds since 1970.
    package var time: Double
    package var replicas: Int
    package var maximum: Int
    /// Messages; nil: nobody knew.
    package var waiting: Double?
}
