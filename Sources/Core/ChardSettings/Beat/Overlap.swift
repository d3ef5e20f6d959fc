/// What becomes of a run that is due while the last one has not ended.
public enum Overlap: String, Sendable, Hashable, CaseIterable {
    /// It is sent all the same (Celery's way).
    case allow
    /// It is dropped.
    case skip
    /// It waits for the end; of several that wait ``BeatEntry/catchUp`` decides which are sent.
    case queue
    /// The last one is stopped.
    case replace
}
