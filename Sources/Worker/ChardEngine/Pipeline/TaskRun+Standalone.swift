import CeleryProtocol

extension TaskRun {
    /// A run of a message that did not come from the broker.
    ///
    /// - Throws: `MessageError` if it is not a task message, `ExceptionRecord` if the task is not registered.
    package convenience init(of batch: DeliveryBatch, _ lane: Lane, at context: WorkerContext) throws {
        let delivery = Delivery(PriorityDispatch.Entry(batch: batch, index: 0, epoch: 0), lane: lane)
        let message = try context.decode(delivery, isFromBroker: false)
        guard let known = lane.tasks[message.task] else { throw ExceptionRecord.notRegistered(message.task) }
        self.init(delivery: delivery, message: message, known: known)
        begin()
    }
}
