/// What this process has counted since it began.
package struct InferenceMetrics: Sendable, Hashable {
    private var counts: [InferenceCount: Int] = [:]

    package subscript(count: InferenceCount) -> Int { counts[count] ?? 0 }

    mutating func add(_ amount: Int, to count: InferenceCount) { counts[count, default: 0] += amount }
}
