import ChardIO

extension TaskContext {
    /// The HTTP settings for built-in tasks that fetch a URL from their arguments.
    package var anonymousHTTPClient: HTTPClientSettings { services.celery.configuration.anonymousHTTPClient }
}
