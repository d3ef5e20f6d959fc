import CeleryWorker

extension AppUnavailable: ProblemConvertible {
    var problem: Problem {
        Problem(.unavailable, "the Celery app or its result backend is unavailable", retryAfter: .seconds(1))
    }
}
