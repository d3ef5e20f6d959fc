import CeleryProtocol
import ChardChildProcesses
import OrderedCollections

/// The autoscaler's state, as `inspect stats` reports it (`celery/worker/autoscale.py`, `info`).
package struct AutoscalerState: Sendable, Hashable {
    package var maximum: Int
    package var minimum: Int
    var current: Int
    /// How many tasks are running or waiting in this worker.
    var tasks: Int

    package var value: CeleryValue {
        ["max": .int(maximum), "min": .int(minimum), "current": .int(current), "qty": .int(tasks)]
    }
}
