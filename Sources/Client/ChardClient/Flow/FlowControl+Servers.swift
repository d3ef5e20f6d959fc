extension FlowControl {
    /// The names of the model servers and vector stores for whose turns tasks are waiting, by queue.
    package func busyServers() async throws -> [String: [String]] {
        Dictionary(grouping: try await store.busyServers(), by: \.queue).mapValues { $0.map(\.server).sorted() }
    }
}
