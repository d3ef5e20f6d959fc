/// When a worker pauses a model's calls to an instance that responds, but fails them.
package struct BreakerSettings: Sendable, Hashable {
    /// The period over which calls are counted.
    package var window: Duration = .seconds(60)
    /// The share of failed calls that starts a pause.
    package var errorRate = 0.5
    /// The number of calls in the window below which there is no pause.
    package var minimumCalls = 10
    /// The length of a pause.
    package var openFor: Duration = .seconds(30)

    package init() {}
}
