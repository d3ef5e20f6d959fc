/// The record of a run, on its way to the store. See ``RunRecordStore``.
package final class RunRecord: Sendable {
    /// The text of its ``RunName``.
    package let name: String
    /// A ``StoredMessage``. It is empty where the broker has the message, and for a deletion.
    package let message: [UInt8]
    /// The ``Receipt`` that is written with the record, if one can identify the message.
    package let receipt: UInt64?

    package init(name: String, message: [UInt8] = [], receipt: UInt64? = nil) {
        self.name = name
        self.message = message
        self.receipt = receipt
    }
}
