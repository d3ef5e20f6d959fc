public import ServiceLifecycle

extension Celery: Service {
    /// Keeps the client open until its `ServiceGroup` shuts down or is cancelled, and then closes it.
    ///
    /// List it before the services that send tasks, because a group stops its services in reverse order.
    public func run() async {
        try? await gracefulShutdown()
        // Buffered counters are written now, which a cancelled task could not do.
        await Task { await closeState() }.value
        close()
    }
}
