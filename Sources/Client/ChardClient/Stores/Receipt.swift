/// The outcome of trying to take a message's receipt, with ``ResultStore/takeReceipt(of:olderThan:)``.
///
/// A receipt records that a message must not start again, and that the broker may not have its acknowledgement yet. A
/// worker writes it with the result, or before the start of a task that is acknowledged early. It removes the receipt
/// when the broker has handled the acknowledgement, so one that stays shows that the message will be delivered again.
/// Without one, a result under the same ID may be that of an earlier message.
package enum Receipt: Sendable, Hashable {
    /// The message has no receipt.
    case missing
    /// The receipt is so new that its worker may be about to remove it.
    case recent
    /// The receipt existed, and this call has removed it.
    case taken
}

/// The times that all stores of receipts share.
extension Receipt {
    /// How long a live worker may take to remove a receipt.
    package static let confirmationTime = Duration.seconds(2)
    /// How long a receipt is stored, in whole seconds as Redis's `EXPIRE` takes them.
    ///
    /// A message that is redelivered later runs again.
    package static let lifetime = 3600

    /// The name under which a redelivery leaves a mark among the receipts, for a worker that still has an earlier
    /// delivery. It is never removed, and expires as they do.
    package static func redeliveryMark(_ receipt: UInt64) -> UInt64 { ~receipt }
}
