/// An argument of a declaration or a consumer, of the types that every client reads alike.
package enum QueueArgument: Sendable, Hashable {
    case string(String)
    case integer(Int32)
    case long(Int64)
    case bool(Bool)
    case table([String: QueueArgument])
}
