import ChardIO

/// How an AMQP connection is made and watched.
public struct AMQPOptions: Sendable {
    /// Seconds between heartbeats; 0 switches them off. A silence of twice as long counts as a lost connection.
    public var heartbeat = 30
    /// How long connecting and logging in may take.
    public var connectTimeout: Duration = .seconds(5)
    /// How long the broker may take to answer a declaration and the like.
    public var answerTimeout: Duration = .seconds(20)
    /// How long a publisher waits for a confirm until it tries another connection.
    package var confirmPatience: Duration = .seconds(15)
    /// The name that the management page shows for the connection.
    public var connectionName = "chard"
    /// TLS settings for `amqps://`. A URL's parameters override them one by one.
    public var tls = TLSSettings()

    /// Whether after one of several brokers any other is tried instead of the next, so that those who lose one spread.
    public var shufflesBrokers = false

    public init() {}
}
