/// What happens to a run that is due while the previous one has not ended.
public enum Overlap: String, Sendable, Hashable, CaseIterable {
    /// The new run is sent anyway, as in Celery.
    case allow
    /// The new run is dropped.
    case skip
    /// The new run waits for the previous one. If several wait, ``BeatEntry/catchUp`` decides which are sent.
    case queue
    /// The previous run is stopped.
    case replace
}
