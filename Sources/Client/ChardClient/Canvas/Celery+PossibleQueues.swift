extension Celery {
    /// The queues that a signature of this task may be sent to. There are several if it is an ordered task.
    package func possibleQueues(of task: String, chosen: String?) -> Set<String> {
        let catalogue = configuration.catalogue
        let queue = chosen ?? directory[task]?.options.queue
        if let partitions = catalogue.partitions,
            queue == partitions.exchange || (queue == nil && catalogue.isPartitioned(task))
        {
            return Set((0..<partitions.count).map(partitions.name))
        }
        return [queue ?? catalogue.queue(forTask: task).name]
    }
}
