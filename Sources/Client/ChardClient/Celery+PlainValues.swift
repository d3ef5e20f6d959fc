public import CeleryProtocol

extension Celery {
    /// Sends a task by its name, with any `Encodable` values as its arguments.
    @discardableResult
    @_disfavoredOverload
    public func send(
        _ name: String,
        args: [Any] = [],
        kwargs: [some StringProtocol: Any] = [String: Any](),
        _ options: SendOptions = SendOptions()
    ) async throws -> AsyncResult<CeleryValue> {
        let args = try args.map(CeleryValue.init(converting:))
        return try await send(name, args: args, kwargs: CeleryMap(converting: kwargs), options)
    }
}
