public import ServiceLifecycle

extension Celery: Service {
    /// Keeps the client open until its `ServiceGroup` shuts down or is cancelled, and then closes it.
    ///
    /// List it before the services that send tasks, because a group stops its services in reverse order.
    public func run() async {
        try? await gracefulShutdown()
        // Closing writes the buffered counters. It runs in a new task, because this one may be cancelled.
        await Task { await closeState() }.value
        close()
    }
}
