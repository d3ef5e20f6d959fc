import CeleryProtocol

/// One holder's lease on an attempt of a task.
package struct Lease: Sendable, Hashable {
    /// A message as the store keeps it.
    package struct Message: Sendable, Hashable {
        /// Raw basic properties, without the lease's own header.
        package var properties: [UInt8]
        package var body: [UInt8]

        package init(properties: [UInt8], body: [UInt8]) {
            self.properties = properties
            self.body = body
        }
    }

    /// Where a delivery comes from.
    package enum Origin: Sendable, Hashable {
        case new
        case redelivered
        /// Its sender may have sent it before.
        case resent
        /// A worker has published it for a lease. The fence identifies that copy.
        case copy(fence: Int, starts: Int)
    }

    package struct Request: Sendable {
        package var lease: Lease
        /// Identifies the caller, in case the reply is lost.
        package var token: String
        package var identity: MessageIdentity
        package var message: Message
        package var worker: String
        package var origin = Origin.new
        package var mostStarts = 1

        package init(_ lease: Lease, token: String, identity: MessageIdentity, message: Message, worker: String) {
            self.lease = lease
            self.token = token
            self.identity = identity
            self.message = message
            self.worker = worker
        }
    }

    package enum Acquisition: Sendable, Hashable {
        /// `isIDReused`: an earlier message has left a SUCCESS under the task's ID.
        case taken(fence: Int, starts: Int, isIDReused: Bool = false)
        case hasSucceeded
        /// The lease has, or had, this very message.
        case isDuplicate
        /// The lease has another message, or it is not known yet which.
        case isBusy
        case tooManyStarts(Int)
    }

    package enum Renewal: Sendable, Hashable {
        case renewed
        case lost
        /// The store has no such lease.
        case unknown
    }

    package enum Claim: Sendable, Hashable {
        /// The caller publishes the message, with the fence.
        case claimed(fence: Int, starts: Int, Message, worker: String)
        case notLapsed(expiry: Int)
        case nothing
    }

    package var taskID: String
    package var retries: Int
    /// The queue that the message returns to.
    package var queue: String
    /// Grows with every holder; 0 for none.
    package var fence: Int

    package init(taskID: String, retries: Int, queue: String, fence: Int = 0) {
        self.taskID = taskID
        self.retries = retries
        self.queue = queue
        self.fence = fence
    }

    package func with(fence: Int) -> Lease { Lease(taskID: taskID, retries: retries, queue: queue, fence: fence) }

    /// Its entry in the queue's index. Each holder has its own, so that removing one never removes that of the next holder.
    var entry: String { "\(taskID).\(retries).\(fence)" }

    init?(entry: String, queue: String) {
        let parts = entry.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count >= 3, let fence = Int(parts[parts.count - 1]), let retries = Int(parts[parts.count - 2])
        else { return nil }
        self.init(taskID: parts.dropLast(2).joined(separator: "."), retries: retries, queue: queue, fence: fence)
    }
}
