import DequeModule

extension Deque {
    /// Removes and returns all elements, and frees the storage.
    mutating func takeAll() -> [Element] {
        defer { self = Deque() }
        return Array(self)
    }
}
