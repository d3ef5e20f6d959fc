/// How a ``ServerHealth`` judges its kind of server.
package struct ServerRules: Sendable {
    /// How long calls may go without any response before a probe is sent.
    package var silenceUntilProbe = Duration.milliseconds(500)
    /// How long calls and probes may go without any response before the calls are cancelled.
    package var silenceUntilDown = Duration.seconds(2)
    /// Whether every failed probe marks the server as down. Otherwise a call must have failed too, because open
    /// connections may work although a new one does not.
    package var trustsProbes = false
    /// Whether a single request can bring the server down.
    package var suspectsCalls = false

    package init() {}
}
