/// Keeps a large value that rarely changes on the heap, with value semantics.
///
/// The compiler emits code for every field wherever a struct is copied. For the settings, which are nested in many other
/// structs, that code would be a large part of the build.
@propertyWrapper
package struct Indirect<Value: Sendable>: Sendable {
    private final class Box: Sendable {
        let value: Value

        init(_ value: Value) { self.value = value }
    }

    private var box: Box

    package init(wrappedValue: Value) { box = Box(wrappedValue) }

    package var wrappedValue: Value {
        get { box.value }
        set { box = Box(newValue) }
    }
}
