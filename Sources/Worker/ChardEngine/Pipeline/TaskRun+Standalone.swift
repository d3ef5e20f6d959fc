import CeleryProtocol

extension TaskRun {
    /// A run of one message that came by another way than the broker's.
    ///
    /// - Throws: `MessageError` for what is no task's message, `ExceptionRecord` for a task that nobody has registered.
    package convenience init(of batch: DeliveryBatch, _ lane: Lane, at site: WorkerSite) throws {
        let delivery = Delivery(PriorityDispatch.Entry(batch: batch, index: 0, epoch: 0), lane: lane)
        let message = try site.decode(delivery, isFromBroker: false)
        guard let known = lane.tasks[message.task] else { throw ExceptionRecord.notRegistered(message.task) }
        self.init(delivery: delivery, message: message, known: known)
        begin()
    }
}
