public import CeleryProtocol
import OrderedCollections

extension Signature {
    /// Creates a signature for the task of this name, with Swift values as its arguments.
    @_disfavoredOverload
    public init(
        _ task: String,
        args: [any CeleryValueConvertible] = [],
        kwargs: [some StringProtocol: any CeleryValueConvertible] = [String: any CeleryValueConvertible]()
    ) {
        self.init(task, args: args.map(\.celeryValue), kwargs: CeleryMap(sorting: kwargs.mapValues(\.celeryValue)))
    }

    /// Returns a copy of the signature with these stamps, which are given as Swift values.
    @_disfavoredOverload
    public func stamped(_ stamps: [some StringProtocol: any CeleryValueConvertible]) -> Signature {
        stamped(CeleryMap(sorting: stamps.mapValues(\.celeryValue)))
    }
}
