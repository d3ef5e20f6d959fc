/// What happens to a run that is due while the previous one has not ended.
public enum Overlap: String, Sendable, Hashable, CaseIterable {
    /// It is sent anyway, as in Celery.
    case allow
    /// It is dropped.
    case skip
    /// It waits for the previous run. If several wait, ``BeatEntry/catchUp`` decides which are sent.
    case queue
    /// The previous run is stopped.
    case replace
}
