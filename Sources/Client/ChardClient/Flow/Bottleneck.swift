/// A server that a queue's tasks are waiting for, so that more workers would not help them.
package struct Bottleneck: Sendable, Hashable {
    package enum Cause: String, Sendable {
        /// The server has as many calls in flight as its `max_calls` allows.
        case busy
        case unavailable
    }

    /// The store lists an unavailable server among the busy ones, with this after its name.
    private static let unavailableSuffix = " (unavailable)"

    /// The server's name for people, such as `model server http://ollama:11434`.
    package var server: String
    package var cause: Cause

    package init(server: String, cause: Cause) {
        self.server = server
        self.cause = cause
    }

    fileprivate init(storedName name: String) {
        let isUnavailable = name.hasSuffix(Self.unavailableSuffix)
        server = isUnavailable ? String(name.dropLast(Self.unavailableSuffix.count)) : name
        cause = isUnavailable ? .unavailable : .busy
    }

    package var storedName: String { cause == .busy ? server : server + Self.unavailableSuffix }

    /// What an operator can do, as a part of a sentence.
    package var remedy: String {
        switch cause {
        case .busy: "add a server, or raise its max_calls if it can serve more calls at once"
        case .unavailable: "start it or fix the error in the workers' logs, and the tasks continue by themselves"
        }
    }
}

extension FlowControl {
    /// The servers that tasks have recently waited for, by queue.
    package func bottlenecks() async throws -> [String: [Bottleneck]] {
        let waitsByQueue = Dictionary(grouping: try await store.busyServers(), by: \.queue)
        return waitsByQueue.mapValues { $0.map(\.server).sorted().map(Bottleneck.init(storedName:)) }
    }
}
