import Logging
import Synchronization

extension Worker {
    /// Makes these settings hold from now on. Of those that were followed before, what is missing is again as configured.
    ///
    /// What control commands change holds until the same setting changes here.
    ///
    /// - Parameter settings: By their paths (``FollowedSetting``). What can't be used is logged and changes nothing.
    package func follow(_ settings: [String: String]) { follower.follow(settings) }
}

/// Lets settings hold that change while the worker runs.
final class SettingsFollower: WorkerComponent {
    let context: WorkerContext
    private let pool: WorkerPool
    private let rateLimits: RateLimits
    private let flow: FlowSupervisor
    private let log: RunLog
    /// Those that were followed last, by their paths.
    private let followed = Mutex<[String: String]>([:])

    init(_ core: WorkerCore) {
        context = core.context
        pool = core.pool
        rateLimits = core.rateLimits
        flow = core.flow
        log = core.log
    }

    func follow(_ settings: [String: String]) {
        let old = followed.withLock { followed in
            defer { followed = settings }
            return followed
        }
        for path in Set(old.keys).union(settings.keys).sorted() where old[path] != settings[path] {
            do throws(FollowedSetting.Problem) {
                let subject = try FollowedSetting.Subject(path)
                if let text = settings[path] {
                    if case .logLevel = subject, celery.hasOwnLogger {
                        logger.error("setting \(path) was not applied: this program's own logger sets the level")
                        continue
                    }
                    take(try FollowedSetting(subject, text))
                    logger.notice("setting \(path) is now \(text.trimmed)")
                } else {
                    putBack(subject)
                    logger.notice("setting \(path) was reset to its configured value")
                }
            } catch {
                if settings[path] != nil { logger.error("setting \(path) was not applied: \(error)") }
            }
        }
    }

    private func take(_ setting: FollowedSetting) {
        switch setting {
        case .logLevel(let level): setLogLevel(level)
        case .concurrency(let count): pool.resize(to: count)
        case .autoscale(let range): setAutoscale(range)
        case .rateLimit(let task, let limit): flow.setRateLimit(limit.value, of: task)
        }
    }

    private func putBack(_ subject: FollowedSetting.Subject) {
        switch subject {
        case .logLevel: setLogLevel(configuration.worker.logLevel)
        case .concurrency: pool.resize(to: pool.configuredSize)
        case .autoscale: setAutoscale(configuration.worker.autoscale)
        case .rateLimit(let task): flow.resetRateLimit(of: task)
        }
    }

    private func setAutoscale(_ range: Autoscale?) {
        pool.autoscale = range
        pool.setAutoscale(maximum: range?.maximum, minimum: range?.minimum)
    }

    private func setLogLevel(_ level: Logger.Level) {
        celery.logLevel.set(level)
        log.levelChanged()
    }
}
