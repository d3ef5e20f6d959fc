/// Fields that few values use.
protocol RareFields: Sendable {
    init()
}

/// Keeps rare fields on the heap from their first change on, so that all other values copy and destroy only one nil
/// pointer.
///
/// `@unchecked Sendable`: a box is changed only while this value has the only reference to it.
struct OutOfLine<Fields: RareFields>: @unchecked Sendable {
    private final class Box {
        var fields: Fields

        init(_ fields: Fields) { self.fields = fields }
    }

    private var box: Box?

    /// Whether all fields have their initial values. Asking is cheaper than reading them.
    var isUntouched: Bool { box == nil }

    var fields: Fields {
        get { box?.fields ?? Fields() }
        _modify {
            if !isKnownUniquelyReferenced(&box) { box = Box(box?.fields ?? Fields()) }
            yield &box!.fields
        }
    }
}
