extension TaskRun {
    /// Whether the run keeps its message after `Throttled`. Unlike a retry's ETA, that delay ends with `chard flow
    /// release`.
    ///
    /// A message that is acknowledged already is sent again instead, because a crash would lose the only copy.
    func waitsInPlace(_ resources: EngineResources) -> Bool {
        delivery.lane.isPartition && known.rules.delivery == .atLeastOnce && delivery.hold == nil
            && resources.embedding?.hasOneMessage != true
    }
}
