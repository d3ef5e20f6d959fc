/// Where each long task is in the app's code, by the samples of `StackSampler`.
struct CodeLocations: Sendable {
    private struct Location: Sendable {
        var text: String
        /// When the task was last seen to reach another line, or nil if it has not.
        var movedAt: Double?
    }

    /// A task counts as moving for this many seconds after it has reached another line.
    private static let movingSeconds = 60.0

    /// The locations by task ID.
    private var locations: [String: Location] = [:]

    /// The line that a task was last seen to run, such as `tasks.py:12 in fetch`.
    func text(of id: String) -> String? { locations[id]?.text }

    func isMoving(_ id: String, now: Double) -> Bool {
        guard let movedAt = locations[id]?.movedAt else { return false }
        return now - movedAt < Self.movingSeconds
    }

    mutating func record(_ text: String, of id: String, now: Double) {
        if let previous = locations[id] {
            if previous.text != text { locations[id] = Location(text: text, movedAt: now) }
        } else {
            locations[id] = Location(text: text)
        }
    }

    mutating func removeAll(except ids: Set<String>) {
        locations = locations.filter { ids.contains($0.key) }
    }
}
