/// An error that supplies its own remedy, so that `ErrorKind` can classify it without knowing its type.
package protocol ErrorWithRemedy: Error {
    /// What an operator must do; nil if the error is transient.
    var remedy: String? { get }
}
