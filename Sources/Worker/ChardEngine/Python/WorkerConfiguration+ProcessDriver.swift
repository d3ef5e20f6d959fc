extension WorkerConfiguration {
    /// Whether the worker has `-A` only to drive durable processes, whose steps then get their tasks' options.
    package var isPythonProcessDriver: Bool {
        let shared = consumedQueues.map(\.name).filter { !QueueSettings.isOfOneWorker($0) }
        return python != nil && shared == [QueueCatalogue.processQueue]
    }
}
