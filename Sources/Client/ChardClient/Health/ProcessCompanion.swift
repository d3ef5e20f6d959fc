/// Works beside the main part of a process: answers health checks, registers it, finds the servers it needs.
///
/// The module Cluster has the one that the settings `health` and `consul` describe. The order of calls: `prepare`, `begin`,
/// `withdraw`, `end`; after an error that keeps the process from starting only `end`.
public protocol ProcessCompanion: Sendable {
    /// Finds the servers before anybody connects to them; within a few seconds, whatever hangs.
    func prepare() async

    /// Begins to answer for the process and to register it.
    ///
    /// - Throws: One line for a person, when it can't answer at the address of the settings.
    func begin(_ source: any HealthSource) async throws

    /// The process takes on no more work; others shall not come to it. Returns soon, whatever hangs.
    func withdraw() async

    /// The process has done its work.
    func end() async
}
