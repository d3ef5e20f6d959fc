/// Who waits for one and the same thing: tasks of one kind and key for one of their slots, or what a pause holds back.
package enum FlowLine: Sendable, Hashable {
    case limit(task: String, key: String)
    case pause(String)
    /// What lies in a waiting room of that number although nobody knows why: it goes back to its queue.
    case stray(Int)

    /// As Redis and the header of a waiting message have it.
    package var text: String {
        switch self {
        case .limit(let task, let key): "limit\t\(task)\t\(key)"
        case .pause(let id): "pause\t\(id)"
        case .stray(let room): "stray\t\(room)"
        }
    }

    init?(_ text: String) {
        let parts = text.split(separator: "\t", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        switch (parts.first, parts.count) {
        case ("limit", 3): self = .limit(task: parts[1], key: parts[2])
        case ("pause", 2): self = .pause(parts[1])
        case ("stray", 2):
            guard let room = Int(parts[1]) else { return nil }
            self = .stray(room)
        default: return nil
        }
    }
}
