import ArgumentParser
import CeleryWorker

/// A time on the command line: seconds, with a fraction if need be, or with a unit as in queues.yaml; at most ten years.
struct Seconds: ExpressibleByArgument {
    let duration: Duration

    init(_ seconds: Int) { duration = .seconds(seconds) }

    init?(argument: String) {
        guard let duration = Duration(settingText: argument), (.zero ... .seconds(315_360_000)).contains(duration) else {
            return nil
        }
        self.duration = duration
    }

    var defaultValueDescription: String { duration.settingText }
}
