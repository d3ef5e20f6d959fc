public import CeleryProtocol
import OrderedCollections

extension Signature {
    /// A task by its name, with Swift values as its arguments.
    @_disfavoredOverload
    public init(
        _ task: String,
        args: [any CeleryValueConvertible] = [],
        kwargs: [some StringProtocol: any CeleryValueConvertible] = [String: any CeleryValueConvertible]()
    ) {
        self.init(task, args: args.map(\.celeryValue), kwargs: CeleryMap(sorting: kwargs.mapValues(\.celeryValue)))
    }

    /// With stamps that are Swift values.
    @_disfavoredOverload
    public func stamped(_ stamps: [some StringProtocol: any CeleryValueConvertible]) -> Signature {
        stamped(CeleryMap(sorting: stamps.mapValues(\.celeryValue)))
    }
}
