import CeleryProtocol
import OrderedCollections

/// The end of a run for which Celery has no event. Without it, a monitor would call the task lost if its worker died.
package enum SilentEnd {
    /// The event's type. It is outside the group `task`, because Celery's tools take any `task-…` event for a state.
    package static let eventType = "run-ended"
}

extension EventSink {
    func endedSilently(_ run: TaskRun) {
        add(SilentEnd.eventType, ["uuid": .string(run.message.id)])
    }
}
