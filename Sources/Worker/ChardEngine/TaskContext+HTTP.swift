import ChardIO

extension TaskContext {
    /// For built-in tasks that fetch a URL from their arguments.
    package var anonymousHTTPClient: HTTPClientSettings { services.celery.configuration.anonymousHTTPClient }
}
