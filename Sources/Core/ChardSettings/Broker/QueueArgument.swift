/// An argument of a declaration or a consumer, limited to the types that all clients read the same way.
package enum QueueArgument: Sendable, Hashable {
    case string(String)
    case integer(Int32)
    case long(Int64)
    case bool(Bool)
    case table([String: QueueArgument])
}
