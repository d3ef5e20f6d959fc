import CChardCommit

/// A module of its own, because SwiftPM compiles whatever imports the C module again after each commit.
package enum Commit {
    /// The abbreviated commit that this program was built from, or an empty string if it is unknown.
    package static var current: String { String(cString: chard_commit()) }
}
