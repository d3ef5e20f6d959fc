extension TaskRun {
    /// Whether it keeps its message after `Throttled`. A retry would be behind the partition's later tasks.
    ///
    /// A message that is acknowledged already is sent again instead, because a crash would lose the only copy.
    func waitsInPlace(_ resources: EngineResources) -> Bool {
        delivery.lane.isPartition && known.rules.delivery == .atLeastOnce && delivery.hold == nil
            && resources.embedding?.hasOneMessage != true
    }
}
