public import CeleryWorker

extension TaskContext {
    /// A tenant's rows and vector collections, on the servers of `shards` and `vectors` in `queues.yaml`.
    public func tenant(_ id: Int) -> Tenant { Tenant(id: id, access: .task(self)) }

    /// The model servers of `inference` in `queues.yaml`.
    public var inference: Inference { Inference(access: .task(self)) }
}
