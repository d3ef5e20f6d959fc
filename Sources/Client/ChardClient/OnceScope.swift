/// Which tasks share the name of a step in `TaskContext.once`.
public enum OnceScope: String, Sendable {
    /// Tasks of the same tenant and the same gateway client.
    case client
    /// Tasks of the same tenant, whoever sent them.
    case tenant
    /// All tasks. Use it for names that are unique across tenants.
    case global
}
