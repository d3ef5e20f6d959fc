/// An error of a server that `ErrorKind` does not know.
package protocol ErrorWithRemedy: Error {
    /// What an operator must do; nil if the error is transient.
    var remedy: String? { get }
}
