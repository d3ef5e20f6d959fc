import ArgumentParser
import CeleryWorker
import ChardState

/// A time to live on the command line: a duration, or `never`.
struct TimeToLive: ExpressibleByArgument {
    /// The time to live, or nil for `never`.
    let duration: Duration?

    init?(argument: String) {
        if argument == "never" {
            duration = nil
        } else if let seconds = Seconds(argument: argument), seconds.duration >= .milliseconds(1) {
            duration = seconds.duration
        } else {
            return nil
        }
    }

    var expiry: Expiry { duration.map { .after($0) } ?? .never }
    var text: String { duration?.settingText ?? "never" }
}
