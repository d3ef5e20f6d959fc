/// The record that a message has finished, and that the broker may not have its acknowledgement yet.
///
/// A worker writes it with the result, and removes it when the broker has handled the acknowledgement. A receipt that stays
/// shows that the message will be delivered again. Without one, a result under the same ID may be that of an earlier message.
package enum Receipt: Sendable, Hashable {
    case missing
    /// Its worker may be about to remove it.
    case recent
    case taken

    /// How long a live worker may take to remove a receipt.
    package static let confirmationTime = Duration.seconds(2)
    /// In seconds. A later redelivery runs again.
    package static let lifetime = 3600
}
