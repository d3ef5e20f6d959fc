/// An error that supplies its own remedy, so that `ErrorKind` can classify it without knowing its type.
package protocol ErrorWithRemedy: Error {
    /// What an operator must do; nil if the error is transient or final.
    var remedy: String? { get }
    /// Whether an error without a remedy would occur again in every attempt. The default is false.
    var isPermanent: Bool { get }
}

extension ErrorWithRemedy {
    package var isPermanent: Bool { false }
}
