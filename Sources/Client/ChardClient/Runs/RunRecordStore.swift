import ChardBroker

/// Keeps the messages of running tasks that were acknowledged early, because the broker no longer has them.
///
/// Each *record* belongs to a *holder*, which is one worker process. One deadline covers all of a holder's records.
/// After it, another worker adopts them and reports their tasks as lost. Records are written and deleted in batches on
/// the worker's own connections, so this protocol has only what happens outside a task's path.
package protocol RunRecordStore: Sendable {
    /// Extends a holder's deadline, or unlists the holder if it has no records.
    func renew(_ holder: RunHolder) async throws -> RunRenewal
    /// Deletes records of a holder, and notices about its runs.
    func delete(records: [String], notices: [String], of holder: RunHolder) async throws
    /// The names of the records whose deadline has passed, with their holders.
    func abandoned() async throws -> [(holder: String, records: [String])]
    /// Moves an abandoned record to another holder, and leaves a notice for the run's worker. It may be repeated.
    ///
    /// - Returns: The message, or nil if its holder has come back or another worker was first.
    func adopt(_ record: RunName, from holder: String, to adopter: RunHolder) async throws -> DeliveryBatch?
    /// Completes the notice about an adopted record, or deletes it if there is no dead letter.
    func completeNotice(of record: RunName, hasDeadLetter: Bool) async throws
}

/// What a holder learns when it renews its deadline.
package struct RunRenewal: Sendable, Equatable {
    /// The names of its records.
    package var records: [String]
    /// Its runs that other workers have adopted, by name, and whether each has become a dead letter yet.
    package var notices: [String: Bool]

    package init(records: [String], notices: [String: Bool]) {
        self.records = records
        self.notices = notices
    }
}

/// Names the record of one run.
package struct RunName: Sendable, Hashable {
    package var serial: Int
    /// When the run began, in milliseconds since 1970 on its worker's clock.
    package var began: Int
    /// The name of the holder that has started the run.
    package var holder: String
    package var queue: String

    package init(serial: Int, began: Int, holder: String, queue: String) {
        self.serial = serial
        self.began = began
        self.holder = holder
        self.queue = queue
    }

    package init?(text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "\t"), maxSplits: 3).map { String(Substring($0)) }
        guard parts.count == 4, let serial = Int(parts[0]), let began = Int(parts[1]) else { return nil }
        self.init(serial: serial, began: began, holder: parts[2], queue: parts[3])
    }

    /// The stored form.
    package var text: String { "\(serial)\t\(began)\t\(holder)\t\(queue)" }

    /// The header of a lost task's dead letter that has `digest`.
    package static let header = "x-chard-run"

    /// A short form, which can be the name of a `MessageToken`.
    package var digest: String { MessageToken.name(from: text) }
}
