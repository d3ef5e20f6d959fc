import CeleryProtocol

/// A signature whose message will never be sent, however often it is tried: its options name an unknown serializer, a
/// time that is no date, or an exchange that does not exist.
package struct UnsendableSignature: Error, CustomStringConvertible {
    package var exception: ExceptionRecord

    package init(_ error: any Error) {
        exception =
            (error as? ExceptionRecord) ?? (error as? CanvasError)?.exceptionRecord ?? .valueError("\(error)")
    }

    package var description: String { exception.pythonRepr }
}
